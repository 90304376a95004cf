//! `peerglass chat`: talk with people on the same LAN, with friends elsewhere, or with BitChat
//! users nearby, without a server.
//!
//! The LAN chat speaks LSNP (the Local Social Networking Protocol). A *friend* outside the LAN is
//! added with an *invitation*, a token with the inviter's addresses, and is reached over transports
//! (`carriers`) such as libp2p or Tor. The *mesh* is BitChat's Bluetooth network. The *messenger*
//! is the backend in use: the LAN chat or the mesh chat.
//!
//! An *anonymous* chat has a separate identity, and uses only transports that hide who talks to
//! whom. A *covert* chat runs or uses a covert listener: a WebSocket server that answers 404 to
//! clients without an *access line*, its credential. Both kinds are *concealed*.
//!
//! An *entry* is a numbered item of the history: a message, or an action (`What::Deed`) such as a
//! like or a game move. `Event::Said` reports a new entry, whose `from` is `None` if this user
//! wrote it. A user's *label* is the name that selects them in commands.

mod access;
mod completion;
mod conversation;
mod deliveries;
mod layout;
mod lines;
mod messenger;
mod paste;
mod printer;
mod question;
mod recipient;
mod screen;
mod show;
mod status;
mod transports;
mod typed;

use std::path::{Path, PathBuf};
use std::time::Duration;

use peerglass_chat::user::flaw_of_name;
use peerglass_chat::{Command, Config, Event, Posts};
use peerglass_files::internal::ErrorExt;
use peerglass_net::chat::{Lan, MeshChat, NetError, Notice, Options};
use peerglass_net::internal::SettingsExt;
use peerglass_net::mesh::MeshError;
use peerglass_store::SavedError;
use tokio::time::{Instant, timeout_at};

use self::conversation::Conversation;
use self::messenger::{Messenger, Report};
use self::screen::Screen;
use self::transports::Transports;
use crate::args::{self, ChatArgs};
use crate::failure::{Code, Failure, While};
use crate::output::Output;

/// The time to wait for other users to respond to discovery.
const DISCOVERY_TIME: Duration = Duration::from_millis(1_500);
/// The discovery time on the mesh, where scanning and connecting take seconds.
const MESH_DISCOVERY_TIME: Duration = Duration::from_secs(10);
const LAN_NOTICE: &str = "Anyone on this LAN can read what you say to other LSNP programs. \
                           Messages between two peerglass chats are signed and encrypted, but the \
                           LAN still sees your profile, and who writes to whom.";
const NO_LAN_NOTICE: &str = "This chat announces nothing on the LAN: INVITE and MEET connect you \
                           with friends.";
const COVERT_ON_THE_LAN: &str = "this covert chat still announces your name and key on the LAN, \
                                 and talks to neighbours directly: restart it with --no-lan";
const MESH_NOTICE: &str = "Everyone on the mesh can see your nickname and key, and read your \
                           posts. Devices in range can also read this machine's Bluetooth name. \
                           Direct messages are encrypted.";

/// Prepares the process for [`run`], before it has other threads.
pub(crate) fn prepare(args: &ChatArgs, output: Output) {
    if !args.discover {
        screen::block_sigtstp(output);
    }
}

/// Runs the command.
pub(crate) async fn run(args: &ChatArgs, output: Output) -> Result<(), Failure> {
    let settings = transports::settings(args)?;
    let is_anonymous = settings.is_anonymous();
    if is_anonymous && (args.mesh || args.discover) {
        let why = "--mesh and --discover announce this machine, and PEERGLASS_NET_MODE forbids \
                   that: leave them out";
        return Err(Failure::new(Code::Usage, "chat anonymously", why));
    }
    if args.discover {
        return discover(args, output).await;
    }
    let name = match &args.name {
        Some(name) => name.clone(),
        None if is_anonymous => "anonymous".to_owned(),
        None => login(),
    };
    if let Some(flaw) = flaw_of_name(&name) {
        let doing = format!("call you {name:?}");
        return Err(Failure::new(Code::Usage, doing, flaw));
    }
    let folder = folder(args, &name, is_anonymous)?;
    let (messenger, transports, exposure) = if args.mesh {
        let mesh = start_mesh(args, Some(&folder.join("mesh.redb")), &name).await?;
        (mesh, None, Some(MESH_NOTICE))
    } else {
        let lan = start_lan(args, &folder, &name, is_anonymous)?;
        let transports = Transports::new(folder.join("beyond"), args, &settings, output)?;
        let exposure = match (is_anonymous, args.no_lan) {
            // Anonymity is claimed only once a private transport is up.
            (true, _) => None,
            (false, true) => Some(NO_LAN_NOTICE),
            (false, false) => Some(LAN_NOTICE),
        };
        (lan, Some(transports), exposure)
    };
    let (screen, keyboard) = screen::open(output);
    let begin = async |conversation: &mut Conversation| {
        conversation.say(format_args!(
            "You are \"{name}\". HELP shows what you can do."
        ))?;
        if let Some(exposure) = exposure {
            conversation.say(exposure)?;
        }
        if settings.is_covert() && !(args.no_lan || args.mesh || is_anonymous) {
            conversation.warn(COVERT_ON_THE_LAN.to_owned())?;
        }
        conversation.resume_transports().await?;
        if args.invite {
            conversation.invite().await?;
        }
        for friend in &args.meet {
            conversation.meet(friend).await?;
        }
        Ok(())
    };
    let conversation = Conversation::new(messenger, screen, transports);
    conversation.run(keyboard, begin).await
}

fn start_lan(
    args: &ChatArgs,
    folder: &Path,
    name: &str,
    is_anonymous: bool,
) -> Result<Messenger, Failure> {
    let options = Options {
        file: Some(folder.join("state.redb")),
        received: folder.join("received"),
        user: Some(name.to_owned()),
        config: Config::default(),
    };
    let lan = match is_anonymous {
        true => Lan::start_anonymous(options),
        false if args.no_lan => Lan::start_off_lan(options),
        false => Lan::start(options),
    };
    let doing = || format!("start the chat of {name}");
    let mut lan = match lan {
        Err(NetError::Disk(SavedError::InUse(_))) => return Err(already_running(doing())),
        lan => lan.while_doing(doing)?,
    };
    let posts = match args.posts {
        args::Posts::Everyone => Posts::Everyone,
        args::Posts::Followers => Posts::Followers,
    };
    lan.set_posts(posts).while_doing(doing)?;
    Ok(Messenger::Lan(Box::new(lan)))
}

async fn start_mesh(
    args: &ChatArgs,
    file: Option<&Path>,
    name: &str,
) -> Result<Messenger, Failure> {
    let doing = || "join the Bluetooth mesh".to_owned();
    match MeshChat::open(args.adapter.as_deref(), file, name).await {
        Err(MeshError::Disk(SavedError::InUse(_))) => Err(already_running(doing())),
        mesh => Ok(Messenger::Mesh(Box::new(mesh.while_doing(doing)?))),
    }
}

/// The library's message names a database and advises another path, which a chat's user cannot set.
fn already_running(doing: String) -> Failure {
    let why = "a chat with this name is already running: use that one, or start this one with \
               another --name";
    Failure::new(Code::Failed, doing, why)
}

/// Returns the user's login name.
fn login() -> String {
    let names = ["USER", "USERNAME", "LOGNAME"]
        .into_iter()
        .map(std::env::var);
    names
        .flatten()
        .find(|name| flaw_of_name(name).is_none())
        .unwrap_or_else(|| "somebody".into())
}

/// Creates the directory for the key and history of `name`, readable only by its owner.
fn folder(args: &ChatArgs, name: &str, is_anonymous: bool) -> Result<PathBuf, Failure> {
    let mut folder = Output { json: false }
        .files(args.data_dir.as_deref())?
        .dir()
        .join("chat")
        .join(file_name(name));
    if is_anonymous {
        folder.push("anonymous");
    }
    let doing = || format!("keep a history in {}", folder.display());
    peerglass_store::private::directory(&folder).while_doing(doing)?;
    Ok(folder)
}

/// Returns a distinct file name for each user name.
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

/// Lists the users who are online.
async fn discover(args: &ChatArgs, output: Output) -> Result<(), Failure> {
    let name = "looking";
    let (mut messenger, wait) = if args.mesh {
        (start_mesh(args, None, name).await?, MESH_DISCOVERY_TIME)
    } else {
        let config = Config {
            // Other users do not list this peer as present.
            is_looking: true,
            ..Config::default()
        };
        let lan = Lan::start(Options {
            user: Some(name.to_owned()),
            file: None,
            received: PathBuf::new(),
            config,
        });
        let lan = lan.while_doing(|| "list who is online".to_owned())?;
        (Messenger::Lan(Box::new(lan)), DISCOVERY_TIME)
    };
    let until = Instant::now() + wait;
    while let Ok(report) = timeout_at(until, messenger.next()).await {
        report?;
    }
    messenger.command(Command::People)?;
    loop {
        if let Report::Notice(notice) = messenger.next().await?
            && matches!(*notice, Notice::Event(Event::People(_)))
        {
            show::show(&notice, &messenger, &mut Screen::plain(output))?;
            return messenger.close().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::file_name;

    #[test]
    fn each_user_name_has_its_own_folder() {
        let names = ["a/b", "a_b", "a%2fb", "Zoë"].map(file_name);
        assert_eq!(names, ["@a%2fb", "@a_b", "@a%252fb", "@Zoë"]);
    }
}
