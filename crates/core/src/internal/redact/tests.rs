use super::*;

const PATH: &str = "4f9c1d7e0b6a48239e5d7c";
const BODY: &str = "Zq3-x_9KfT0aWm7Lc2VbN8sYhR4uE6dJpG1oIi5XkQz";

/// Fills in the placeholders for secrets.
fn filled(template: &str) -> String {
    template.replace("PATH", PATH).replace("BODY", BODY)
}

#[test]
fn secrets_are_hidden_wherever_a_message_quotes_them() {
    for (message, shown) in [
        ("value 'pgw1BODY' for x", "value 'pgw1***' for x"),
        ("model `pgw1ab…BODY`", "model `pgw1***`"),
        ("pgw1ab=\r\nBODY=\\nPATH is bad", "pgw1*** is bad"),
        ("Pga1BODY or gw1BODY.", "Pga1*** or gw1***."),
        ("/a/pgi1BODY/b: missing", "/a/pgi1***/b: missing"),
        ("pgw1ab\r\n> BODY\n> x7 is bad", "pgw1*** is bad"),
        (r#""\"pgw1a\u{ad}b\n> BODY–c\"""#, r#""\"pgw1***\"""#),
        (
            "peerglass-invitation-1 PATHPATH",
            "peerglass-invitation-1***",
        ),
        ("'http://mia:a/b@c@proxy:1'", "'http://mia:***@proxy:1'"),
        ("--x=mia:1234@proxy", "--x=mia:***@proxy"),
        (r#"{"a":"mia:b\"c@d"}"#, r#"{"a":"mia:***@d"}"#),
        ("`proxy:1:mia:se@cret`:", "`proxy:***`:"),
        ("mia:secret:10.0.0.1:80", "mia:***"),
        (
            "to WSS://a.example/b/PATH/c: no",
            "to WSS://a.example/***: no",
        ),
        ("/srv/wss:/a.example/PATH", "/srv/wss:/a.example/***"),
        ("https://mia:pw@a/PATH", "https://mia:***@a/***"),
        (
            r#"{"a":"[::1]:80/PATH","b":1}"#,
            r#"{"a":"[::1]:80/***","b":1}"#,
        ),
    ] {
        assert_eq!(text(filled(message)), shown);
        assert_eq!(text(shown), shown);
    }
}

#[test]
fn a_secret_that_a_message_has_cut_or_split_is_hidden() {
    for (input, message, shown) in [
        ("--by pgw1BODY", "no `pgw1Zq3-x_9K`", "no `***`"),
        ("pga1BODY PATH", "unexpected 'PATH'", "unexpected '***'"),
        ("wss://a/PATH", "wss://a/4f9c1d7e…", "wss://a/***…"),
        ("http://mia:swordfish@a", "mia:swordf…", "mia:***…"),
        ("pgi1BODY --no-lan", "'--no-lan'", "'--no-lan'"),
        ("pgi1BODY --name=Bob_17", "Bob_17", "Bob_17"),
        ("run-17 pgw1BODY", "run-17, line 3", "run-17, line 3"),
        ("wss://a/socket/PATH", "no socket", "no socket"),
    ] {
        assert_eq!(quoting(filled(message), &filled(input)), shown);
    }
}

#[test]
fn text_that_only_resembles_a_secret_is_unchanged() {
    for message in [
        &format!("pgw1{} wss://a/{}", &BODY[1..], &PATH[1..]),
        "pgc1BODY pg1BODY xgw1BODY pgw1.example:80",
        "use `http://name:password@proxy.example:3128`",
        "bob@10.0.0.5: C:\\Users\\bob@work p12:kad#7 lab.toml:3:14: no",
        "00:11:AA:33:44:55 2001:4860:dead:beef:0:0:0:1 fe80::a:1 2026-01-02T10:20:30+01:00",
        "/ip6/::1/tcp/1/p2p/BODY https://ipfs.io/ipfs/BODY",
        "websocket://covert/example.org/PATH /tmp/PATH",
        r#"{"at":"10:20","from":"bob@10.0.0.5","é":"ä:"}"#,
    ] {
        assert!(!has_secret(&filled(message)), "{}", text(filled(message)));
    }
}

#[test]
fn a_rejected_address_keeps_no_secret_in_any_form() {
    for (rejected, shown) in [
        ("http://mia:secret@proxy:1", "http://***@proxy:1"),
        ("mia:12 34@proxy", "***@proxy"),
        ("proxy:1:mia:secret", "proxy:***"),
        ("http://proxy:1:mia:1234", "http://proxy:***"),
        ("proxy:1:mia:sec@ret", "***"),
        ("mia:secret:proxy:1", "mia:***"),
        ("mia:sec@ret:proxy:1", "***"),
        ("mia:secret", "mia:***"),
        ("example.org/PATH", "example.org/***"),
        ("'pgw1BODY'", "'pgw1***'"),
    ] {
        assert_eq!(address(&filled(rejected)), shown);
    }
}

#[test]
fn addresses_without_credentials_are_unchanged() {
    for plain in [
        "proxy",
        "localhost:80",
        "https://a:1/b",
        "[::1]:80",
        "/ip6/::1/tcp",
    ] {
        assert_eq!(address(plain), plain);
    }
}
