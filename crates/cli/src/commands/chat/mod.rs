//! `peerglass chat`: talk with people on the same LAN, and with friends elsewhere, without a server.

mod completion;
mod conversation;
mod deliveries;
mod lines;
mod paste;
mod question;
mod screen;
mod show;
mod transports;
mod typed;

use std::path::PathBuf;
use std::time::Duration;

use peerglass_chat::user::flaw_of_name;
use peerglass_chat::{Command, Config, Event, Posts};
use peerglass_net::chat::{Lan, Notice, Options};
use tokio::time::{Instant, timeout_at};

use self::conversation::Conversation;
use self::screen::Screen;
use self::transports::Transports;
use crate::args::{self, ChatArgs};
use crate::failure::{Code, Failure, While};
use crate::output::Output;

/// So long others have to answer before it is said who is there.
const LOOK: Duration = Duration::from_millis(1_500);
const OPEN_TO_ALL: &str = "What you say to other programs of this kind (LSNP) can be read by all on \
                           this LAN. Between two peerglass chats everything is signed and \
                           encrypted; only your profile is for all.";

/// Runs the command.
pub(crate) async fn run(args: &ChatArgs, output: Output) -> Result<(), Failure> {
    if args.discover {
        return discover(output).await;
    }
    let name = match &args.name {
        Some(name) => name.clone(),
        None => login(),
    };
    if let Some(flaw) = flaw_of_name(&name) {
        let doing = format!("call you {name:?}");
        return Err(Failure::new(Code::Usage, doing, flaw));
    }
    let folder = folder(args, &name)?;
    let lan = Lan::start(Options {
        file: Some(folder.join("state.redb")),
        received: folder.join("received"),
        user: Some(name.clone()),
        config: Config::default(),
    });
    let doing = || format!("start the chat of {name}");
    let mut lan = lan.while_doing(doing)?;
    let posts = match args.posts {
        args::Posts::Everyone => Posts::Everyone,
        args::Posts::Followers => Posts::Followers,
    };
    lan.set_posts(posts).while_doing(doing)?;
    let (screen, keyboard) = screen::open(output);
    let transports = Transports::new(folder.join("beyond"), args);
    let mut conversation = Conversation::new(lan, screen, transports);
    conversation.say(format_args!(
        "You are {name}. HELP shows what you can do.\n{OPEN_TO_ALL}"
    ))?;
    conversation.resume_transports().await?;
    if args.invite {
        conversation.invite().await?;
    }
    for friend in &args.meet {
        conversation.meet(friend).await?;
    }
    conversation.run(keyboard).await
}

/// The name somebody is logged in with.
fn login() -> String {
    let names = ["USER", "USERNAME", "LOGNAME"]
        .into_iter()
        .map(std::env::var);
    names
        .flatten()
        .find(|name| flaw_of_name(name).is_none())
        .unwrap_or_else(|| "somebody".into())
}

/// Where one name's key and history are. Nobody else may read them.
fn folder(args: &ChatArgs, name: &str) -> Result<PathBuf, Failure> {
    let folder = Output { json: false }
        .data_dir(args.data_dir.as_deref())?
        .path()
        .join("chat")
        .join(file_name(name));
    let doing = || format!("keep a history in {}", folder.display());
    peerglass_store::private::directory(&folder).while_doing(doing)?;
    Ok(folder)
}

/// A file name of one's own for each name.
fn file_name(name: &str) -> String {
    let mut file = "@".to_owned();
    for c in name.chars() {
        if c.is_alphanumeric() || "-_.".contains(c) {
            file.push(c);
        } else {
            let mut bytes = [0; 4];
            let escapes = c
                .encode_utf8(&mut bytes)
                .bytes()
                .map(percent_encoding::percent_encode_byte);
            // Existing files are named with lower-case escapes.
            file.extend(escapes.map(str::to_ascii_lowercase));
        }
    }
    file
}

/// Lists who is there.
async fn discover(output: Output) -> Result<(), Failure> {
    let doing = || "look who is there".to_owned();
    let config = Config {
        is_looking: true,
        ..Config::default()
    };
    let options = Options {
        user: Some("looking".to_owned()),
        file: None,
        received: PathBuf::new(),
        config,
    };
    let mut lan = Lan::start(options).while_doing(doing)?;
    let until = Instant::now() + LOOK;
    while let Ok(notice) = timeout_at(until, lan.next()).await {
        notice.while_doing(doing)?;
    }
    lan.command(Command::People).while_doing(doing)?;
    loop {
        let notice = lan.next().await.while_doing(doing)?;
        if matches!(notice, Notice::Event(Event::People(_))) {
            return show::show(&notice, lan.chat(), &mut Screen::plain(output));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::file_name;

    #[test]
    fn no_two_people_have_one_folder() {
        let names = ["a/b", "a_b", "a%2fb", "Zoë"].map(file_name);
        assert_eq!(names, ["@a%2fb", "@a_b", "@a%252fb", "@Zoë"]);
    }
}
