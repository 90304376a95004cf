//! A folder of chunks, as some other content stores keep files: pieces of 64 KiB, each in a file named
//! by its SHA-256, and `cas_index.json` beside them, which says what they make.
//!
//! All chunks of a file XORed are its parity chunk: it brings back one that is lost.

pub(crate) mod convert;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use peerglass_core::text;
use peerglass_store::private;
use ring::digest::{Context, SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use time::OffsetDateTime;

use crate::text::hex;

/// The name of the index in such a folder.
const INDEX: &str = "cas_index.json";
/// The size of a chunk that is written here.
const CHUNK: usize = 1 << 16;
/// The largest chunk that is read: those programs make none like it.
const LARGEST: u64 = 64 << 20;

/// Why a folder, or a file in it, cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChunksError {
    /// A system call failed.
    #[error("{path}: {1}", path = .0.display())]
    Disk(PathBuf, #[source] io::Error),
    /// The index is no index.
    #[error("{path} is damaged, and is left as it is: {1}", path = .0.display())]
    Index(PathBuf, String),
    /// What the index says of a file cannot be true.
    #[error("the index says of it what cannot be: {0}")]
    Entry(String),
    /// More is lost than parity brings back.
    #[error("damaged or missing, and more than its parity can mend: {}", .0.join(", "))]
    Lost(Vec<String>),
    /// All chunks are whole, but they are not the file.
    #[error("its chunks do not make the file with this SHA-256")]
    Other,
}

/// What the index says of a file.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Entry {
    hash: String,
    original_name: String,
    size: u64,
    /// Recorded, but meant by nobody: the one parity chunk is for all others.
    #[serde(default)]
    k: u32,
    #[serde(default)]
    m: u32,
    data_chunks: Vec<String>,
    #[serde(default)]
    parity_chunks: Vec<String>,
    #[serde(default)]
    chunk_size: u64,
    #[serde(default)]
    stored_at: String,
    #[serde(default)]
    last_accessed: String,
}

/// What is found in an index under a name.
#[derive(Debug)]
pub(crate) struct Listed {
    pub(crate) name: String,
    /// Or why it cannot be understood.
    pub(crate) entry: Result<Entry, ChunksError>,
}

/// A folder of chunks.
#[derive(Debug)]
pub(crate) struct Chunks {
    path: PathBuf,
}

impl Chunks {
    /// The folder, by its own path or by that of its index.
    pub(crate) fn at(path: &Path) -> Self {
        let path = match path.file_name() {
            Some(name) if name == INDEX && !path.is_dir() => path.parent().unwrap_or(path),
            _ => path,
        };
        Self {
            path: path.to_owned(),
        }
    }

    /// All files that the index knows.
    pub(crate) fn files(&self) -> Result<Vec<Listed>, ChunksError> {
        let read = |(key, value): (String, Value)| {
            let name = value.get("original_name").and_then(Value::as_str);
            let name = name.unwrap_or(&key).to_owned();
            let entry = serde_json::from_value(value);
            let entry = entry.map_err(|why| ChunksError::Entry(why.to_string()));
            Listed { name, entry }
        };
        Ok(self.index()?.into_iter().map(read).collect())
    }

    fn index(&self) -> Result<Map<String, Value>, ChunksError> {
        let path = self.path.join(INDEX);
        let bytes = std::fs::read(&path).map_err(|why| ChunksError::Disk(path.clone(), why))?;
        let text = text::decode(&bytes).ok_or_else(|| "it is not UTF-8".to_owned());
        let index =
            text.and_then(|text| serde_json::from_str(&text).map_err(|why| why.to_string()));
        index.map_err(|why| ChunksError::Index(path, why))
    }

    /// Writes the file into `out`. Nothing in it is to be used unless this succeeds.
    pub(crate) fn restore(&self, entry: &Entry, out: &mut File) -> Result<(), ChunksError> {
        let lost: BTreeSet<&str> = entry
            .data_chunks
            .iter()
            .filter(|name| self.read(name).is_none())
            .map(String::as_str)
            .collect();
        let mended = match lost.len() {
            0 => None,
            _ => Some(self.mend(entry, &lost).ok_or_else(|| {
                ChunksError::Lost(lost.iter().map(|name| (*name).to_owned()).collect())
            })?),
        };
        let mut whole = Context::new(&SHA256);
        for name in &entry.data_chunks {
            let read = match lost.contains(name.as_str()) {
                true => None,
                false => self.read(name),
            };
            let chunk = read.as_ref().or(mended.as_ref());
            // Another program may have taken it away a moment ago.
            let chunk = chunk.ok_or_else(|| ChunksError::Lost(vec![name.clone()]))?;
            whole.update(chunk);
            out.write_all(chunk)
                .map_err(|why| ChunksError::Disk("a copy in between".into(), why))?;
        }
        match hex(whole.finish().as_ref()) == entry.hash.to_ascii_lowercase() {
            true => Ok(()),
            false => Err(ChunksError::Other),
        }
    }

    /// The chunk with this name, if it is there and whole. A name that is no hash is that of no chunk.
    fn read(&self, name: &str) -> Option<Vec<u8>> {
        let is_hash = name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        let mut chunk = Vec::new();
        let file = is_hash.then(|| File::open(self.path.join(name)))?.ok()?;
        file.take(LARGEST).read_to_end(&mut chunk).ok()?;
        (hash(&chunk) == name.to_ascii_lowercase()).then_some(chunk)
    }

    /// The one chunk that is lost, from the others and parity.
    fn mend(&self, entry: &Entry, lost: &BTreeSet<&str>) -> Option<Vec<u8>> {
        let (Some(name), [parity]) = (lost.first(), &entry.parity_chunks[..]) else {
            return None;
        };
        let mut sum = self.read(parity).filter(|_| lost.len() == 1)?;
        for chunk in entry.data_chunks.iter().filter(|chunk| chunk != name) {
            add(&mut sum, &self.read(chunk)?);
        }
        // The last chunk is shorter than the others, and so than its parity.
        let last = (entry.size % sum.len().max(1) as u64) as usize;
        let mut sizes = [sum.len(), last].into_iter();
        let size = sizes.find(|size| hash(&sum[..*size]) == name.to_ascii_lowercase())?;
        sum.truncate(size);
        Some(sum)
    }

    /// Adds a file under this name, and makes the folder if there is none. What the index knew stays.
    pub(crate) fn add(&self, name: &str, content: &mut impl Read) -> Result<Entry, ChunksError> {
        private::create_directory(&self.path).map_err(|why| self.disk(why))?;
        let (mut whole, mut sum) = (Context::new(&SHA256), Vec::new());
        let (mut data_chunks, mut size, mut chunk) = (Vec::new(), 0, Vec::new());
        loop {
            chunk.clear();
            let read = content.by_ref().take(CHUNK as u64).read_to_end(&mut chunk);
            if read.map_err(|why| self.disk(why))? == 0 {
                break;
            }
            whole.update(&chunk);
            size += chunk.len() as u64;
            add(&mut sum, &chunk);
            data_chunks.push(self.write(&chunk)?);
        }
        let parity_chunks = match data_chunks.is_empty() {
            true => Vec::new(),
            false => vec![self.write(&sum)?],
        };
        let now = now();
        let entry = Entry {
            hash: hex(whole.finish().as_ref()),
            original_name: name.to_owned(),
            size,
            k: 4,
            m: 1,
            data_chunks,
            parity_chunks,
            chunk_size: CHUNK as u64,
            stored_at: now.clone(),
            last_accessed: now,
        };
        self.note(&entry)?;
        Ok(entry)
    }

    /// Writes a chunk, if it is not there already, and returns its name.
    fn write(&self, chunk: &[u8]) -> Result<String, ChunksError> {
        let name = hash(chunk);
        if self.read(&name).is_none() {
            self.replace(&name, chunk)?;
        }
        Ok(name)
    }

    /// Puts a file into the index. Others may do so in the same moment.
    fn note(&self, entry: &Entry) -> Result<(), ChunksError> {
        let alone = File::open(&self.path).and_then(|folder| folder.lock().map(|()| folder));
        let mut index = match self.index() {
            Err(ChunksError::Disk(_, why)) if why.kind() == io::ErrorKind::NotFound => Map::new(),
            index => index?,
        };
        let value = serde_json::to_value(entry);
        let value = value.map_err(|why| ChunksError::Entry(why.to_string()))?;
        index.insert(entry.hash.clone(), value);
        let text = serde_json::to_string_pretty(&index);
        let text = text.map_err(|why| ChunksError::Entry(why.to_string()))?;
        self.replace(INDEX, text.as_bytes())?;
        drop(alone);
        Ok(())
    }

    /// Puts a file into the folder in one step.
    fn replace(&self, name: &str, bytes: &[u8]) -> Result<(), ChunksError> {
        private::replace(&self.path.join(name), bytes).map_err(|why| self.disk(why))
    }

    fn disk(&self, why: io::Error) -> ChunksError {
        ChunksError::Disk(self.path.clone(), why)
    }
}

impl Entry {
    /// What it is called, without folders: the index may be anybody's.
    pub(crate) fn name(&self) -> &str {
        let names = [&self.original_name, &self.hash].into_iter();
        let mut names = names.filter_map(|name| name.rsplit(['/', '\\']).next());
        let name = names.find(|name| !matches!(*name, "" | "." | ".."));
        name.unwrap_or("unnamed")
    }

    /// Its SHA-256.
    pub(crate) fn hash(&self) -> &str {
        &self.hash
    }

    /// Its bytes.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }
}

/// Adds a chunk to a parity, which grows to the longest.
fn add(sum: &mut Vec<u8>, chunk: &[u8]) {
    sum.resize(sum.len().max(chunk.len()), 0);
    sum.iter_mut()
        .zip(chunk)
        .for_each(|(sum, byte)| *sum ^= byte);
}

fn hash(bytes: &[u8]) -> String {
    hex(digest(&SHA256, bytes).as_ref())
}

/// The time as those programs write it: without a zone. It is that of Greenwich.
fn now() -> String {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    let now = OffsetDateTime::UNIX_EPOCH + since;
    let (day, month, year) = (now.day(), u8::from(now.month()), now.year());
    let (hour, minute, second, milli) = now.to_hms_milli();
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{milli:03}")
}
