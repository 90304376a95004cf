//! Measures whether memory, database size and the time to reopen it depend on past traffic.
//!
//! `endurance FOLDER [MESSAGES]` sends ten million messages, or that many, between two peers of
//! this process over a loopback WebSocket. Each is flushed at both ends. It reads Linux's `/proc`.

use std::path::{Path, PathBuf};
use std::time::Instant;

use futures::{TryStreamExt, stream};
use peerglass_net::transports::WebSocket;
use peerglass_net::{Net, Settings};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const MESSAGES: u32 = 10_000_000;
/// The number of messages after which memory is first measured.
const BASELINE: u32 = 100_000;
const IN_FLIGHT: usize = 500;
const BODY: [u8; 100] = [0; 100];

#[tokio::main]
async fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let folder = PathBuf::from(arguments.next().ok_or("name a folder for the files")?);
    let total = arguments.next().map_or(Ok(MESSAGES), |it| it.parse())?;
    let files = ["sender.db", "receiver.db"].map(|name| folder.join(name));
    let sender = open(&files[0]).await?;
    let receiver = Settings::new(&files[1]).carriers(["websocket"])?;
    let receiver = receiver.listen("127.0.0.1:0")?.start().await?;
    receiver.add(sender.card());
    sender.add(receiver.card());

    let start = Instant::now();
    let first = BASELINE.min(total);
    exchange(&sender, &receiver, first).await?;
    let before = resident_megabytes()?;
    println!("memory after {first} messages: {before:.1} MB");
    exchange(&sender, &receiver, total - first).await?;
    let after = resident_megabytes()?;
    let growth = (after / before - 1.0) * 100.0;
    println!("memory after {total} messages: {after:.1} MB ({growth:+.1} %)");
    let rate = f64::from(total) / start.elapsed().as_secs_f64();
    println!("{rate:.0} messages a second");

    for (peer, file) in [sender, receiver].into_iter().zip(files) {
        // Closing may shrink the file.
        let size = file.metadata()?.len() as f64 / 1e6;
        peer.close().await;
        let start = Instant::now();
        let peer = open(&file).await?;
        let took = start.elapsed();
        println!("{}: {size:.1} MB, reopened in {took:.1?}", file.display());
        peer.close().await;
    }
    Ok(())
}

async fn open(file: &Path) -> Result<Net> {
    Ok(Settings::new(file)
        .carrier(WebSocket::new())
        .start()
        .await?)
}

/// Returns when `count` messages are delivered and accepted.
async fn exchange(sender: &Net, receiver: &Net, count: u32) -> Result<()> {
    let to = receiver.key();
    let messages = receiver.messages("");
    let send = async |_| Result::Ok(sender.send(to, BODY.to_vec()).await?.delivered().await?);
    let sending = stream::iter((0..count).map(Ok)).try_for_each_concurrent(IN_FLIGHT, send);
    let receiving = async {
        for _ in 0..count {
            let message = messages.next().await;
            message.ok_or("the receiver has stopped")?.accept();
        }
        Ok(())
    };
    tokio::try_join!(sending, receiving).map(drop)
}

fn resident_megabytes() -> Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status");
    let status = status.map_err(|why| format!("cannot read /proc/self/status: {why}"))?;
    let mut words = status.split_whitespace().skip_while(|it| *it != "VmRSS:");
    let kibibytes: f64 = words.nth(1).ok_or("/proc reports no VmRSS")?.parse()?;
    Ok(kibibytes * 1024.0 / 1e6)
}
