//! A job queue that finds its workers as a service. `far` is behind a gateway, and `bob` is killed.
//! It runs in a simulation, or with the argument `sockets` on this machine's sockets.

use std::pin::pin;

use futures::future::{Either, join3, select, try_join_all};
use peerglass_net::{Net, Payload, Settings, World, carriers::WebSocket, services::Query};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

async fn work(net: &Net, is_killed: bool) -> Result<()> {
    let mut server = net.serve("square", "1.0.0").await?;
    while let Some(job) = server.next().await {
        if is_killed {
            println!("{} is killed during a job", net.card().name);
            net.clone().close().await;
        }
        let x: u64 = job.payload().decode()?;
        job.answer(Payload::json(&(x * x, net.card().name))?);
    }
    Ok(())
}

async fn dispatch(net: &Net) -> Result<Vec<(u64, String)>> {
    let query = Query::new("square", "^1")?.repeatable();
    let mut workers = net.find_with(&query);
    for _ in 0..3 {
        workers.next().await;
    }
    let job = async |x: u64| Ok(net.call_with(&query, Payload::json(&x)?).await?.decode()?);
    try_join_all((1..=30).map(job)).await
}

/// The application, which is the same on sockets and in the simulation.
async fn run([queue, far, gateway, ann, bob]: [Net; 5]) -> Result<Vec<(u64, String)>> {
    for a in [&queue, &far] {
        for b in [&queue, &far, &gateway, &ann, &bob] {
            a.add(b.card());
            b.add(a.card());
        }
        a.use_gateway(gateway.key());
    }
    gateway.become_gateway();
    let workers = join3(work(&ann, false), work(&bob, true), work(&far, false));
    match select(pin!(dispatch(&queue)), pin!(workers)).await {
        Either::Left((results, _)) => results,
        Either::Right(_) => Err("all workers have stopped".into()),
    }
}

pub(crate) fn simulated() -> Result<Vec<(u64, String)>> {
    let mut world = World::new(1);
    let peers = ["queue", "far", "gateway", "ann", "bob"].map(|name| world.open(name));
    world.cut("queue", "far");
    world.run(run(peers))?
}

#[tokio::main]
pub(crate) async fn on_sockets() -> Result<Vec<(u64, String)>> {
    let (folder, mut peers) = (tempfile::tempdir()?, Vec::new());
    for name in ["queue", "far", "gateway", "ann", "bob"] {
        // `queue` and `far` only dial out, so they have no direct connection.
        let carrier = match name {
            "queue" | "far" => WebSocket::new(),
            _ => WebSocket::new().listen("127.0.0.1:0".parse()?).await?,
        };
        let settings = Settings::new(folder.path().join(name)).named(name);
        peers.push(settings.carrier(carrier).start().await?);
    }
    run(std::array::from_fn(|at| peers[at].clone())).await
}

fn main() -> Result<()> {
    let is_real = std::env::args().any(|argument| argument == "sockets");
    println!("{:?}", if is_real { on_sockets() } else { simulated() }?);
    Ok(())
}
