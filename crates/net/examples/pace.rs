//! How fast messages are between two peers on the LAN of this machine. Run it where nobody else is:
//!
//! ```sh
//! cargo build --profile wheel -p peerglass-net --example pace
//! unshare -rn sh -c 'ip link set lo up; target/wheel/examples/pace FOLDER'
//! ```

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use peerglass_core::Save;
use peerglass_net::{Item, Net, Settings, Strangers};
use peerglass_store::SavedFile;

/// Messages one after the other, each when the one before it was delivered.
const ALONE: u32 = 200;
/// Messages as fast as they are taken.
const TOGETHER: u32 = 5_000;
/// So many tasks say them.
const WRITERS: u32 = 50;

async fn start(folder: &Path, name: &str) -> Result<Net, Box<dyn Error>> {
    let settings = Settings::new(folder.join(name)).named(name);
    Ok(settings.strangers(Strangers::Welcome).start().await?)
}

/// How long the disk takes for one small write, flushed.
fn flush(folder: &Path) -> Result<Duration, Box<dyn Error>> {
    let (file, _) = SavedFile::open(&folder.join("flush"))?;
    let start = Instant::now();
    for number in 0..u64::from(ALONE) {
        let (name, value) = (("row", number).into(), Some(vec![0; 300]));
        file.write([Save { name, value }])?;
    }
    Ok(start.elapsed() / ALONE)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = PathBuf::from(
        std::env::args()
            .nth(1)
            .ok_or("name a folder for the files")?,
    );
    let flush = flush(&folder)?;
    let (alice, bob) = (start(&folder, "alice").await?, start(&folder, "bob").await?);
    let to = alice.add(bob.card());
    bob.add(alice.card());
    alice.connect(to).await?;
    let reader = tokio::spawn(async move {
        let mut came = 0;
        while let Some(item) = bob.next().await {
            if let Item::Message(message) = item {
                message.accept();
                came += 1;
                if came == ALONE + TOGETHER {
                    break;
                }
            }
        }
    });

    let mut took = Vec::new();
    for _ in 0..ALONE {
        let start = Instant::now();
        alice.send(to, "hello").await?.delivered().await?;
        took.push(start.elapsed());
    }
    took.sort_unstable();
    println!("one write to this disk: {flush:.1?}");
    println!("said and delivered: {:.1?} (median)", took[took.len() / 2]);
    let start = Instant::now();
    for _ in 0..WRITERS {
        let alice = alice.clone();
        tokio::spawn(async move {
            for _ in 0..TOGETHER / WRITERS {
                while alice.send(to, "hello").await.is_err() {
                    // Too many wait; some arrive in a moment.
                    alice.sleep(Duration::from_millis(1)).await;
                }
            }
        });
    }
    reader.await?;
    let rate = f64::from(TOGETHER) / start.elapsed().as_secs_f64();
    println!("{rate:.0} messages a second");
    Ok(())
}
