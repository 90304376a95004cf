//! Tests of settings files and the environment.

use std::path::Path;

use super::*;

fn read(text: &str) -> Result<Settings, SettingsError> {
    read_as("alice.toml", text)
}

fn yaml_error(text: &str) -> String {
    read_as("alice.yaml", text).err().unwrap().to_string()
}

fn read_as(name: &str, text: impl AsRef<[u8]>) -> Result<Settings, SettingsError> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(name);
    std::fs::write(&path, text).unwrap();
    Settings::read(&path)
}

#[test]
fn later_settings_keep_the_time_after_which_visitors_are_forgotten() {
    let settings = read("forget_visitors_secs = 60").unwrap().arguments("{}");
    assert_eq!(
        settings.unwrap().forget_visitors,
        Some(Duration::from_secs(60))
    );
}

#[test]
fn an_error_has_a_position_in_a_file_and_none_in_arguments() {
    let json = r#"{"waiting": "many"}"#;
    let Err(SettingsError::Syntax { why, .. }) = Settings::new("a.db").arguments(json) else {
        panic!("expected a syntax error");
    };
    assert!(why.starts_with("waiting: "), "{why}");
    let in_file = yaml_error(json);
    assert!(
        in_file.ends_with(&format!("line 1, column 13: {why}")),
        "{in_file}"
    );
}

#[test]
fn one_contact_may_use_all_of_waiting() {
    let settings = Settings::new("a.db").arguments(r#"{"waiting": 20000}"#);
    let Config { each, all, .. } = settings.unwrap().config;
    assert_eq!((each, all), (20_000, 20_000));
}

#[test]
fn the_flush_interval_is_zero_or_any_positive_number_of_seconds() {
    assert_eq!(read("").unwrap().flush_interval, Duration::ZERO);
    let read = |secs| read(&format!("flush_interval_secs = {secs}"));
    for (secs, millis) in [("0", 0), ("0.25", 250), ("2", 2000)] {
        let settings = read(secs).unwrap().arguments("{}").unwrap();
        assert_eq!(settings.flush_interval, Duration::from_millis(millis));
    }
    for secs in ["-1", "nan", "inf"] {
        let error = read(secs).err().unwrap().to_string();
        assert!(error.contains("`flush_interval_secs`"), "{error}");
    }
}

#[test]
fn a_file_overrides_only_the_keys_that_it_sets() {
    let settings = read("name = \"alice\"\nprefer = \"order\"\nlife_secs = 60\n").unwrap();
    assert_eq!(settings.name.as_deref(), Some("alice"));
    assert!(settings.file.ends_with("alice.db"));
    assert!(settings.config.is_ordered);
    assert_eq!(settings.config.life, Duration::from_secs(60));
}

#[test]
fn a_file_in_another_folder_and_from_notepad_means_the_same() {
    let folder = tempfile::tempdir_in(".").unwrap();
    let path = Path::new(folder.path().file_name().unwrap()).join("alice.toml");
    let text = "\u{feff}name = \"Zoë\"\r\n".encode_utf16();
    std::fs::write(&path, text.flat_map(u16::to_le_bytes).collect::<Vec<u8>>()).unwrap();
    let settings = Settings::read(&path).unwrap();
    assert_eq!(settings.name.as_deref(), Some("Zoë"));
    assert_eq!(settings.file, path.with_extension("db"));
}

#[test]
fn the_environment_overrides_a_file() {
    let file = "carriers = [\"lan\"]\n[websocket]\nlisten = \"0.0.0.0:80\"\nproxy = \"a:1\"\n";
    let variable = |name: &str| match name {
        "CARRIERS" => Some("websocket, libp2p".to_owned()),
        "PROXY" => Some("http://b:2".to_owned()),
        _ => None,
    };
    let settings = read(file).unwrap().variables(variable).unwrap();
    assert_eq!(settings.transports.names, ["websocket", "libp2p"]);
    let crate::transports::websocket::Keys { listen, proxy, .. } = settings.transports.websocket;
    assert_eq!(listen.as_deref(), Some("0.0.0.0:80"));
    assert_eq!(proxy.as_deref(), Some("http://b:2"));
}

#[test]
fn each_mode_has_default_transports_and_none_opens_a_radio_unasked() {
    for (text, expected) in [
        ("", &["lan"][..]),
        ("mode = 'hybrid'", &["lan", "libp2p", "websocket"]),
        ("mode = 'mesh'", &["ble"]),
        ("mode = 'anonymous'", &["tor"]),
        ("mode = 'anonymous'\ncarriers = ['mix']", &["mix"]),
    ] {
        assert_eq!(
            read(text).unwrap().transports.selected(),
            expected,
            "{text}"
        );
    }
}

#[test]
fn the_table_of_tor_is_merged_with_the_environment_and_hides_its_password() {
    let variable = |name: &str| (name == "TOR_PASSWORD").then(|| "SECRET".to_owned());
    let settings = read("[tor]\ncontrol = 'unix:control'").unwrap();
    let control = settings.file.with_file_name("control");
    let tor = settings.variables(variable).unwrap().transports.tor;
    let expected = TorOptions::new().control(format!("unix:{}", control.display()));
    assert_eq!(tor, expected.password("SECRET"));
    assert!(!format!("{tor:?}").contains("SECRET"));
}

#[test]
fn errors_name_the_allowed_values() {
    for (text, expected) in [
        (
            "strangers = \"maybe\"",
            "must be `ask`, `welcome` or `ignore`",
        ),
        ("carriers = [\"pigeon\"]", "must be `lan`, `libp2p`"),
        ("carriers = [\"lan\", \"lan\"]", "must be listed only once"),
        ("colour = 1", "unknown field `colour`"),
    ] {
        let error = read(text).err().unwrap().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn a_proxy_under_another_key_is_refused_without_its_password() {
    for proxy in ["http://u:SECRET@a:1", "a:1:u:SECRET"] {
        for (transport, line) in [
            ("websocket", format!("listen = {proxy:?}")),
            ("websocket", format!("address = {proxy:?}")),
            ("libp2p", format!("listen = [{proxy:?}]")),
        ] {
            let settings = read(&format!(
                "carriers = [{transport:?}]\n[{transport}]\n{line}"
            ));
            let error = settings.unwrap().start().await.unwrap_err().to_string();
            assert!(
                error.contains("***") && !error.contains("SECRET"),
                "{error}"
            );
        }
    }
}

#[test]
fn a_syntax_error_names_its_line_and_no_password() {
    for text in [
        "[websocket]\nproxy = \"http://u:SECRET@a:1\n",
        "[websocket]\nproxi = \"http://u:SECRET@a:1\"\n",
        "[websocket]\nproxy = http://u:SECRET@a:1\n",
        "\nwebsocket = \"http://u:SECRET@a:1\"\n",
        "\n\"http://u:SECRET@a:1\" = 1\n",
        "\nwebsocket = \"a:1:u:SECRET\"\n",
        "[libp2p]\nlisten = \"a:1:u:SECRET\"\n",
    ] {
        let error = read(text).err().unwrap();
        assert!(error.to_string().contains("line 2, column"), "{error}");
        assert!(!format!("{error:?}").contains("SECRET"), "{error}");
    }
}

#[test]
fn yaml_means_the_same_in_every_encoding() {
    let text = "name: Zoë\nmode: hybrid\nmax_peers: 100\ncarriers: [libp2p, websocket]\n\
                websocket:\n  listen: &here 0.0.0.0:8008\n  address: *here\n";
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = |bytes: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(bytes).collect();
    let little = utf16(u16::to_le_bytes);
    let big = utf16(u16::to_be_bytes);
    let files: [Vec<u8>; 4] = [text.into(), windows.clone().into(), little, big];
    for bytes in files {
        let Settings {
            name, transports, ..
        } = read_as("alice.YML", bytes).unwrap();
        assert_eq!(name.as_deref(), Some("Zoë"));
        assert_eq!(
            (transports.mode, transports.max_peers),
            (Some(Mode::Hybrid), Some(100))
        );
        assert_eq!(transports.names, ["libp2p", "websocket"]);
        assert_eq!(
            transports.websocket.address.as_deref(),
            Some("0.0.0.0:8008")
        );
    }
    for empty in ["", "# nothing\n", "---\n"] {
        assert!(
            read_as("alice.yaml", empty)
                .unwrap()
                .transports
                .is_unspecified()
        );
    }
}

#[test]
fn a_yaml_error_names_its_line_and_key() {
    for (text, line, expected) in [
        ("colour: 1", 1, "unknown field `colour`"),
        ("name: a\nmax_peers: many", 2, "max_peers: invalid type"),
        ("libp2p:\n  upnp: 7", 2, "libp2p.upnp: invalid type"),
        ("# mode: x\nname: a\nmode: fast", 3, "for `mode`"),
        ("\ncarriers:\n  - pigeon", 2, "for `transports`"),
        ("\ntransports:\n  - pigeon", 2, "for `transports`"),
        ("websocket:\n\tlisten: a", 2, "spaces, not tabs"),
        ("\nname: !!python/object/apply:os.system [a]", 2, "name"),
        ("\nname: !secret a", 2, "without a tag"),
    ] {
        let error = yaml_error(text);
        assert!(error.contains(&format!(": line {line}")), "{error}");
        assert!(error.contains(expected), "{error}");
    }
    assert!(yaml_error("name: a\nname: b").contains("duplicate field `name`"));
}

#[test]
fn a_yaml_error_quotes_no_password() {
    for text in [
        "websocket:\n  proxy: \"http://u:SECRET@a:1\n",
        "websocket:\n  proxi: http://u:SECRET@a:1\n",
        "websocket:\n  proxy:http://u:SECRET@a:1\n",
        "websocket: http://u:SECRET@a:1\n",
        "http://u:SECRET@a:1: 1\n",
        "http://u:SECRET@a:1: !tag 1\n",
        "http://u:SECRET@a:1\n",
        "libp2p:\n  listen: a:1:u:SECRET\n",
        "carriers: ['http://u:SECRET@a:1']\n",
        "mode: http://u:SECRET@a:1\n",
    ] {
        let error = yaml_error(text);
        assert!(
            error.contains("line ") && !error.contains("SECRET"),
            "{error}"
        );
    }
}

#[test]
fn yaml_that_would_exhaust_memory_or_time_is_refused() {
    let level = |n: usize| format!("a{}: &a{0} [{}]\n", n + 1, format!("*a{n},").repeat(9));
    let laughs = format!("a0: &a0 x\n{}", (0..30).map(level).collect::<String>());
    let error = yaml_error(&laughs);
    assert!(
        error.contains("aliases") || error.contains("repetition"),
        "{error}"
    );
    let long = "x".repeat(100_000);
    let repeated = "*a,".repeat(10_000);
    let wide = format!("name: &a {long}\ncarriers: [{repeated}]");
    assert!(yaml_error(&wide).contains("aliases expand"));
    assert!(yaml_error("carriers: &a [*a]").contains("recursion"));
    assert!(yaml_error(&"[".repeat(100_000)).contains("nested"));
}

#[tokio::test]
async fn anywhere_is_refused_for_a_concealed_peer_before_it_starts() {
    let covert = "[websocket]\nlisten = '127.0.0.1:0'\ncovert = 'https://a.example/'";
    for (text, expected) in [
        ("mode = 'anonymous'", "allows only private transports"),
        ("mode = 'direct'", "allows only direct transports"),
        (covert, "this covert peer"),
        (&format!("mode = 'hybrid'\n{covert}"), "this covert peer"),
        ("[websocket]\naccess = 'pgw1'", "this covert peer"),
    ] {
        let settings = read(&format!("carriers = ['anywhere']\n{text}")).unwrap();
        // No directory can be made below a file, so even a missing check dials nothing.
        let file = tempfile::NamedTempFile::new().unwrap();
        let started = settings.transports.open(&file.path().join("a.db")).await;
        let error = started.err().unwrap().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
