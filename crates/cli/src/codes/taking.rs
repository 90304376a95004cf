//! `peerglass get CODE`: finds who made the code, shows what it is for, and fetches that once somebody
//! agrees.
//!
//! A code serves once. So what it was for is noted for some days: the same command goes on after an
//! interruption, and says that all is there when it is, as with a ticket.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use indicatif::HumanBytes;
use peerglass_core::Key;
use peerglass_core::plain::{is_obeyed, one_line};
use peerglass_node::CodeError;
use peerglass_node::codes::Code as Spoken;
use peerglass_store::private;
use peerglass_store::unixfs::safe_name;
use serde::{Deserialize, Serialize};

use super::Thing;
use crate::args::GetArgs;
use crate::commands::get;
use crate::failure::{Code, Failure, While};
use crate::output::{Output, Units, count, name};
use crate::reach;
use crate::running::{self, Home};
use crate::wanted::rejoin;

/// What `peerglass get` is asked for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Asked {
    /// What a code is for, or what stands at a path in it.
    Code(Spoken, String),
    /// What a ticket or a CID names, with the path behind it.
    Other(String),
}

impl Asked {
    /// The words of a code may stand apart, as they are said.
    pub(crate) fn of(what: &str, rest: &[String]) -> Result<Self, Failure> {
        let is_number = !what.is_empty() && what.bytes().all(|byte| byte.is_ascii_digit());
        let (what, rest) = match is_number {
            true => ([&[what.to_owned()], rest].concat().join(" "), &[][..]),
            false => rejoin(what, rest),
        };
        let path = match rest {
            [] => "",
            [path] => path,
            [_, second, ..] => {
                let doing = format!("get {second} too");
                return Err(Failure::new(Code::Usage, doing, "one path at a time"));
            }
        };
        if is_number || Spoken::is_meant(&what) {
            let code = what.parse().blaming_input(|| "read the code".to_owned())?;
            return Ok(Self::Code(code, path.to_owned()));
        }
        Ok(Self::Other(within(&what, path)))
    }
}

/// A ticket or a CID, with a path behind it.
fn within(what: &str, path: &str) -> String {
    match path {
        "" => what.to_owned(),
        // The last slash keeps the end of a name from being trimmed, as that of pasted text is.
        path => format!("{}/{path}/", what.trim()),
    }
}

/// Fetches what a code is for, or what stands at a path in it.
pub(crate) async fn run(
    args: &GetArgs,
    (code, path): (&Spoken, &str),
    output: Output,
) -> Result<(), Failure> {
    let noted = Noted::of(args, code)?;
    let mut known = match noted.read() {
        Some(known) => {
            output.say(format_args!("going on with what {code} was for"));
            known
        }
        None => ask(args, code, &noted, output).await?,
    };
    if !known.agreed {
        agree(args, code, &known.things).await?;
        known.agreed = true;
        noted.write(&known)?;
    }
    let things = known.things;
    if !path.is_empty() && things.len() > 1 {
        let doing = format!("get {path} alone");
        let why = "the code is for several things: fetch all, or one by its ticket";
        return Err(Failure::new(Code::Usage, doing, why));
    }
    let places = match path {
        "" => places(args.out.as_deref(), &things)?
            .into_iter()
            .map(Some)
            .collect(),
        _ => vec![args.out.clone()],
    };
    let mut missing = 0;
    for (thing, out) in things.iter().zip(places) {
        if let Some(place) = &out {
            tell_of_another_name(args, thing, place, output);
        }
        let what = within(&thing.ticket, path);
        let one = GetArgs {
            what,
            out,
            ..args.clone()
        };
        match get::one(&one, output).await {
            Ok(()) => {}
            // The others may arrive all the same.
            Err(why) if things.len() > 1 && !why.is_interruption() => {
                output.warn(why);
                missing += 1;
            }
            Err(why) => return Err(why),
        }
    }
    match missing {
        0 => Ok(()),
        _ => {
            let all = count(things.len() as u64, "thing");
            let why = format!("{missing} of {all} did not arrive whole, and the others are there");
            Err(Failure::new(
                Code::Failed,
                "fetch all that the code is for",
                why,
            ))
        }
    }
}

/// A name for a file of which there is one with the same name already. Of a long one the end stays.
fn another(name: &Path, number: usize) -> PathBuf {
    /// What disks take, without the ending of what is not complete.
    const LONGEST: usize = 250;
    let (before, name) = (format!("{number}-"), name.display().to_string());
    let ends = name.char_indices().map(|(at, _)| &name[at..]);
    let mut ends = ends.skip_while(|end| before.len() + end.len() > LONGEST);
    format!("{before}{}", ends.next().unwrap_or_default()).into()
}

/// Finds whoever made the code, and asks what it is for. That is noted at once: the other side tells it
/// once.
async fn ask(
    args: &GetArgs,
    code: &Spoken,
    noted: &Noted,
    output: Output,
) -> Result<Known, Failure> {
    let doing = || "find who made the code".to_owned();
    let home = Home::for_one(&args.node, &id(code))?;
    let node = running::start(&args.node, &home, output).await?;
    let asking = async {
        let codes = node.codes().await.while_doing(doing)?;
        output.say("looking for whoever made the code");
        let mut bar = None;
        let patience = Duration::from_secs(args.patience);
        let begin = |total| {
            output.say("found; the other side is still reading its files");
            output.bar("read there", Units::Bytes, total)
        };
        let reading = |done, total| bar.get_or_insert_with(|| begin(total)).set(done, total);
        let taken = codes.take(code, patience, reading).await;
        if matches!(taken, Err(CodeError::NotFound { asked: 0, .. }))
            && let Some(why) = reach::unreachable_entry_points(&node).await
        {
            return Err(Failure::new(Code::NotFound, "fetch by the code", why));
        }
        let taken = taken.map_err(|error| {
            let code = match error {
                CodeError::Refused { .. } => Code::Usage,
                CodeError::NotFound { .. } => Code::NotFound,
                _ => Code::Failed,
            };
            Failure::new(code, "fetch by the code", error)
        })?;
        let known = Known {
            things: taken.parcel.items.into_iter().map(Thing::from).collect(),
            agreed: false,
        };
        if known.things.is_empty() {
            let why = "the code is for nothing";
            return Err(Failure::new(Code::NotFound, doing(), why));
        }
        noted.write(&known)?;
        Ok(known)
    };
    let known = running::until_done(&node, asking, output).await;
    home.done();
    known
}

/// Shows what would be fetched, and waits for a yes.
async fn agree(args: &GetArgs, code: &Spoken, things: &[Thing]) -> Result<(), Failure> {
    if args.yes {
        return Ok(());
    }
    let lines: String = things
        .iter()
        .map(|thing| format!("\n  {}  {}", one_line(&thing.name), HumanBytes(thing.bytes)))
        .collect();
    // Also for scripts: they have to answer.
    eprintln!("{code} is for:{lines}\nfetch it? [Y/n]");
    let answer = tokio::task::spawn_blocking(|| {
        let mut line = String::new();
        io::stdin()
            .read_line(&mut line)
            .map(|length| (length > 0).then_some(line))
    });
    let answer = tokio::select! {
        answer = answer => answer.map_err(io::Error::other).flatten(),
        () = running::interruption() => return Err(running::interrupted()),
    };
    let doing = || "fetch what nobody agreed to".to_owned();
    match answer.while_doing(doing)?.as_deref().map(str::trim) {
        Some("" | "y" | "Y" | "yes" | "Yes") => Ok(()),
        Some(_) => Err(Failure::new(Code::Interrupted, doing(), "you said no")),
        None => {
            let why = "there is nobody to ask: --yes fetches it unasked";
            Err(Failure::new(Code::Usage, doing(), why))
        }
    }
}

/// Where each thing goes: under the name that its owner gave it, made harmless.
fn places(out: Option<&Path>, things: &[Thing]) -> Result<Vec<PathBuf>, Failure> {
    let named = |thing: &Thing| {
        let name = thing.name.replace(is_obeyed, "_");
        match name.as_str() {
            // That would be standard output.
            "-" => PathBuf::from("./-"),
            name if safe_name(name.as_bytes()) => PathBuf::from(name),
            _ => PathBuf::from("fetched"),
        }
    };
    // Files of one name can come from several folders.
    let names = || {
        let mut names: Vec<PathBuf> = Vec::new();
        for thing in things {
            let name = named(thing);
            let name = match names.contains(&name) {
                true => another(&name, names.len() + 1),
                false => name,
            };
            names.push(name);
        }
        names
    };
    match (out, things) {
        (None, _) => Ok(names()),
        (Some(out), _) if get::is_folder(out) => {
            get::make_folder(out)?;
            Ok(names().into_iter().map(|name| out.join(name)).collect())
        }
        (Some(out), [_]) => Ok(vec![out.to_owned()]),
        (Some(out), _) => {
            let what = format!(
                "put {} into {}",
                count(things.len() as u64, "thing"),
                out.display()
            );
            let why = "the code is for several: name a folder that is there with -o";
            Err(Failure::new(Code::Usage, what, why))
        }
    }
}

/// Says so when something does not get the name that its owner gave it, though nobody chose another.
fn tell_of_another_name(args: &GetArgs, thing: &Thing, place: &Path, output: Output) {
    let is_chosen = args.out.as_deref().is_some_and(|out| !get::is_folder(out));
    let is_same = place.file_name() == Some(thing.name.as_ref());
    // Where the owner's name is no text, a sign already stands for what could not be read.
    let is_whole = !thing.name.contains(char::REPLACEMENT_CHARACTER);
    let (own, place) = (one_line(&thing.name), name(place));
    match (is_same, is_whole) {
        _ if is_chosen => {}
        (false, _) => output.warn(format_args!(
            "{own} is saved as {place}: its own name cannot be used here"
        )),
        (true, false) => output.warn(format_args!(
            "it is saved as {place}: not all of its own name is text"
        )),
        (true, true) => {}
    }
}

/// A name for the code that does not tell it.
fn id(code: &Spoken) -> String {
    let key = Key::of(code.to_string().as_bytes()).to_bytes();
    let short = data_encoding::HEXLOWER.encode(&key[..8]);
    format!("{PREFIX}{short}")
}

/// What the names of notes begin with.
const PREFIX: &str = "code-";

/// What a code was for. It serves once, also if nobody agrees at first.
#[derive(Deserialize, Serialize)]
struct Known {
    things: Vec<Thing>,
    agreed: bool,
}

/// Where that is noted.
struct Noted(PathBuf);

/// How long.
const NOTED: Duration = Duration::from_secs(7 * 24 * 3600);

impl Noted {
    fn of(args: &GetArgs, code: &Spoken) -> Result<Self, Failure> {
        let folder = Home::of(&args.node)?.path().join("get");
        Ok(Self(folder.join(format!("{}.json", id(code)))))
    }

    fn read(&self) -> Option<Known> {
        serde_json::from_slice(&fs::read(&self.0).ok()?).ok()
    }

    fn write(&self, known: &Known) -> Result<(), Failure> {
        let write = || {
            if let Some(folder) = self.0.parent() {
                private::directory(folder)?;
                forget_old(folder);
            }
            private::replace(&self.0, &serde_json::to_vec(known)?)
        };
        write().while_doing(|| "note what the code is for".to_owned())
    }
}

/// Removes what was noted long ago.
fn forget_old(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let is_note = name.starts_with(PREFIX) && name.ends_with(".json");
        let modified = entry.metadata().and_then(|entry| entry.modified());
        let age = modified.ok().and_then(|then| then.elapsed().ok());
        if is_note && age.is_some_and(|age| age > NOTED) {
            // What stays is of no use, and does no harm.
            let _ = fs::remove_file(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_file_of_a_name_has_one_that_disks_take() {
        assert_eq!(another("a.txt".as_ref(), 2), Path::new("2-a.txt"));
        let long = "ä".repeat(125) + ".txt";
        let name = another(long.as_ref(), 12).display().to_string();
        assert!(name.len() <= 250 && name.len() > 240, "{name}");
        assert!(
            name.starts_with("12-ä") && name.ends_with("ä.txt"),
            "{name}"
        );
    }

    #[test]
    fn codes_are_read_as_they_are_said_and_paths_go_with_what_they_are_in() {
        let asked = |all: &[&str]| {
            let all: Vec<String> = all.iter().map(|one| (*one).to_owned()).collect();
            Asked::of(&all[0], &all[1..])
        };
        let code: Spoken = "417-ocean-violin".parse().unwrap();
        let whole = Asked::Code(code.clone(), String::new());
        for all in [
            &["417-ocean-violin"][..],
            &["417", "Ocean", "violin"],
            &["417 ocean violin"],
        ] {
            assert_eq!(asked(all).unwrap(), whole);
        }
        assert_eq!(
            asked(&["417-ocean-violin", "a/b.jpg"]).unwrap(),
            Asked::Code(code, "a/b.jpg".to_owned())
        );
        assert_eq!(
            asked(&["pg1abc"]).unwrap(),
            Asked::Other("pg1abc".to_owned())
        );
        assert_eq!(
            asked(&["pg1abc", "a/b"]).unwrap(),
            Asked::Other("pg1abc/a/b/".to_owned())
        );
        assert!(asked(&["pg1abc", "a", "b"]).is_err());
        assert!(
            asked(&["417", "ocean"])
                .unwrap_err()
                .to_string()
                .contains("two words")
        );
    }

    fn thing(name: &str) -> Thing {
        Thing {
            name: name.to_owned(),
            bytes: 1,
            ticket: "pg1".to_owned(),
        }
    }

    #[test]
    fn names_from_the_other_side_stay_in_the_folder_and_command_no_terminal() {
        let place = |name: &str| places(None, &[thing(name)]).unwrap().remove(0);
        assert_eq!(place("holiday.mp4"), Path::new("holiday.mp4"));
        assert_eq!(place("-"), Path::new("./-"));
        assert_eq!(place("a\n\x1b[2J"), Path::new("a__[2J"));
        for name in [
            "",
            ".",
            "..",
            "../x",
            "/etc/passwd",
            "a/b",
            &"x".repeat(256),
        ] {
            assert_eq!(place(name), Path::new("fetched"), "{name:?}");
        }
    }

    #[test]
    fn several_things_go_into_a_folder_and_one_where_it_is_wanted() {
        let (one, two) = (thing("one"), thing("two"));
        let out = Path::new("nowhere/new");
        assert_eq!(
            places(Some(out), std::slice::from_ref(&one)).unwrap(),
            [out]
        );
        assert!(places(Some(out), &[one.clone(), two.clone()]).is_err());
        let folder = std::env::temp_dir();
        let all = places(Some(&folder), &[one.clone(), two, one]).unwrap();
        assert_eq!(all, ["one", "two", "3-one"].map(|name| folder.join(name)));
    }
}
