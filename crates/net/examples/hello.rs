//! An application that greets every peer it discovers, and answers requests on the topic `time`.
//!
//! ```sh
//! cargo run -p peerglass-net --example hello -- alice        # on this LAN; start a few
//! cargo run -p peerglass-net --example hello                 # in a simulation with faults
//! ```

use std::time::Duration;

use peerglass_net::{Item, Net, Settings, TransportFault, World};

/// Runs the application. The same code works on a real network and in the simulation.
async fn hello(net: Net) {
    let name = net.card().name;
    while let Some(item) = net.next().await {
        match item {
            Item::Stranger(stranger) => {
                let who = net.add(stranger.card);
                let greeting = format!("hello, I am {name}");
                if let Err(why) = net.send(who, greeting).await {
                    println!("{name}: {why}");
                }
            }
            Item::Message(message) => {
                println!(
                    "{name} hears: {}",
                    message.text().unwrap_or("?").escape_debug()
                );
                message.accept();
            }
            Item::Question(question) if question.topic() == "time" => question.answer("late"),
            _ => {}
        }
    }
}

/// Simulates three peers with 50 % packet loss and a crash.
fn simulate() -> Result<(), String> {
    let mut world = World::new(1);
    world.trouble("lan", TransportFault::Loss(0.5), Duration::from_secs(600));
    for name in ["alice", "bob", "carol"] {
        world.start(name, hello);
    }
    world.run_for(Duration::from_secs(2));
    world.crash("bob");
    world.run_for(Duration::from_secs(60));
    world.restart("bob");
    world.run_for(Duration::from_secs(600));
    world.check()
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let Some(name) = std::env::args().nth(1) else {
        return Ok(simulate()?);
    };
    let runtime = tokio::runtime::Runtime::new()?;
    runtime.block_on(async {
        hello(
            Settings::new(format!("{name}.db"))
                .named(name)
                .start()
                .await?,
        )
        .await;
        Ok(())
    })
}
