//! Latency and rate of durable messages, directly and through a gateway, and the latency of calls.
//!
//! All peers run in this process and use the LAN, so run it in a network namespace of its own.
//! `xtask/bench/messages.py` does that, and measures LXMF beside it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use peerglass_core::Save;
use peerglass_net::services::Query;
use peerglass_net::transports::WebSocket;
use peerglass_net::{Item, Net, Settings};
use peerglass_store::SavedFile;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The number of sequential messages or calls in the latency measurement.
const SERIAL: u32 = 200;
/// The number of messages in the rate measurement, sent as fast as the outbox takes them.
const CONCURRENT: u32 = 5_000;
/// The number of tasks that send those messages.
const WRITERS: u32 = 50;
const BODY: &[u8] = &[0; 100];

#[tokio::main]
async fn main() -> Result<()> {
    let folder = std::env::args().nth(1);
    let folder = PathBuf::from(folder.ok_or("name a folder for the files")?);
    println!("one write to this disk: {:.2?}", write(&folder)?);
    let settings = |name| Settings::new(folder.join(name));

    let alice = settings("alice").start().await?;
    let bob = settings("bob").start().await?;
    introduce(&alice, &bob);
    calls(&alice, &bob).await?;
    messages("direct", alice, bob).await?;

    let listener = WebSocket::new().listen("127.0.0.1:0".parse()?).await?;
    let gateway = settings("gateway").carriers(["lan"])?.carrier(listener);
    let gateway = gateway.start().await?;
    let carol = settings("carol").carrier(WebSocket::new()).start().await?;
    let dave = settings("dave").start().await?;
    gateway.become_gateway();
    for client in [&carol, &dave] {
        introduce(client, &gateway);
        client.use_gateway(gateway.key());
    }
    introduce(&carol, &dave);
    messages("gateway", carol, dave).await
}

/// Returns how long the disk takes for one small write, flushed.
fn write(folder: &Path) -> Result<Duration> {
    let (file, _) = SavedFile::open(&folder.join("flush"))?;
    let start = Instant::now();
    for number in 0..u64::from(SERIAL) {
        let name = ("row", number).into();
        let value = Some(vec![0; 300]);
        file.write([Save { name, value }])?;
    }
    Ok(start.elapsed() / SERIAL)
}

fn introduce(one: &Net, other: &Net) {
    one.add(other.card());
    other.add(one.card());
}

async fn calls(caller: &Net, provider: &Net) -> Result<()> {
    let mut server = provider.serve("echo", "1.0.0").await?;
    let echo = tokio::spawn(async move {
        while let Some(call) = server.next().await {
            call.answer(BODY);
        }
    });
    let once = Query::new("echo", "^1")?;
    for (name, query) in [
        ("at most once", once.clone()),
        ("repeatable", once.repeatable()),
    ] {
        let call = async || Ok(caller.call_with(&query, BODY).await.map(drop)?);
        println!("call, {name}: {:.2?}", median(call).await?);
    }
    echo.abort();
    Ok(())
}

async fn messages(name: &str, sender: Net, receiver: Net) -> Result<()> {
    let to = receiver.key();
    sender.connect(to).await?;
    let reader = tokio::spawn(async move {
        let mut left = SERIAL + CONCURRENT;
        while left > 0
            && let Some(item) = receiver.next().await
        {
            if let Item::Message(message) = item {
                message.accept();
                left -= 1;
            }
        }
        left
    });
    let send = async || Ok(sender.send(to, BODY.to_vec()).await?.delivered().await?);
    let latency = median(send).await?;

    let start = Instant::now();
    for _ in 0..WRITERS {
        let sender = sender.clone();
        tokio::spawn(async move {
            for _ in 0..CONCURRENT / WRITERS {
                while sender.send(to, BODY.to_vec()).await.is_err() {
                    // The outbox is full until some have arrived.
                    sender.sleep(Duration::from_millis(1)).await;
                }
            }
        });
    }
    if reader.await? > 0 {
        return Err("the receiver has stopped".into());
    }
    let rate = f64::from(CONCURRENT) / start.elapsed().as_secs_f64();
    println!("{name}: {latency:.2?} until delivered, {rate:.0} messages a second");
    sender.close().await;
    Ok(())
}

async fn median(operation: impl AsyncFn() -> Result<()>) -> Result<Duration> {
    let mut took = Vec::new();
    for _ in 0..SERIAL {
        let start = Instant::now();
        operation().await?;
        took.push(start.elapsed());
    }
    took.sort_unstable();
    Ok(took[took.len() / 2])
}
