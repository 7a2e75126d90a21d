use std::path::Path;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

#[expect(unreachable_pub, reason = "the fuzz package exports it")]
#[path = "../../../../tests/fuzz/src/resp.rs"]
mod fuzz;

const LOGGED_IN: Limits = Limits { cost_max: 1 << 20, is_logged_in: true };
const BEFORE_LOGIN: Limits = Limits { is_logged_in: false, ..LOGGED_IN };

/// The requests of `stream` with `|` between their arguments, and then its error.
fn parse(stream: &str, limits: Limits) -> Vec<String> {
    let (requests, error) = fuzz::requests(stream.as_bytes(), 3, limits);
    let text = |request: Request| String::from_utf8_lossy(&request.args.join(&b'|')).into_owned();
    requests.into_iter().map(text).chain(error.map(|ProtocolError(reason)| format!("-{reason}"))).collect()
}

#[test]
fn arrays_and_lines_mix_and_empty_ones_are_ignored() {
    let stream =
        "*2\r\n$4\r\nECHO\r\n$4\r\na\r\nb\r\n\r\n*0\r\n*-1\r\n  \nPING\n*2\r\n$1\r\na\r\n$0\r\n\r\n*1\r\n$4\r\nPI";
    assert_eq!(parse(stream, LOGGED_IN), ["ECHO|a\r\nb", "PING", "a|"]);
}

#[test]
fn inline_requests_have_the_quotes_of_redis() {
    for (line, expected) in [
        ("  a \t b ", "a|b"),
        (r#"a "b c" '' """#, "a|b c||"),
        (r#""\x41\x4g\n\"\\\q""#, "Ax4g\n\"\\q"),
        (r"'a\'b\n'", r"a'b\n"),
        (r#"a"b c" d"#, "ab c|d"),
        (r#""a"#, "-unbalanced quotes in request"),
        (r#""a\"#, "-unbalanced quotes in request"),
        ("'a'b", "-unbalanced quotes in request"),
    ] {
        assert_eq!(parse(&format!("{line}\r\n"), LOGGED_IN), [expected], "{line}");
    }
}

#[test]
fn malformed_and_oversized_requests_are_rejected_before_their_content_arrives() {
    for (stream, expected) in [
        ("*x\r\n", "invalid multibulk length"),
        ("*01\r\n", "invalid multibulk length"),
        ("*1\n", "invalid multibulk length"),
        ("*11111111111111111111111", "invalid multibulk length"),
        ("*1048577\r\n", "invalid multibulk length: a command may have at most 1048576 arguments"),
        ("*1\r\n:1", "expected '$', got ':'"),
        ("*1\r\n$-1\r\n", "invalid bulk length"),
        ("*1\r\n$+1\r\n", "invalid bulk length"),
        ("*1\r\n$9223372036854775807\r\n", "invalid bulk length: a command may have at most 1048576 bytes"),
        ("*1\r\n$1\r\nab\r\n", "a bulk string is longer than its length"),
        (&"a".repeat(INLINE_BYTES_MAX), "too big inline request"),
        ("\x16\x03\x01", "TLS handshake on a listener without TLS"),
        ("\0\0\0\x20", "this listener is for Redis clients"),
    ] {
        assert_eq!(parse(stream, LOGGED_IN), [format!("-{expected}")], "{stream:.40}");
    }
}

#[test]
fn many_empty_arguments_count_toward_the_limit() {
    let stream = format!("*1000000\r\n{}", "$0\r\n\r\n".repeat(20_000));
    assert_eq!(parse(&stream, LOGGED_IN), ["-invalid bulk length: a command may have at most 1048576 bytes"]);
}

#[test]
fn requests_before_a_login_are_small() {
    for (stream, expected) in [
        ("*11\r\n", "-unauthenticated multibulk length"),
        ("*2\r\n$4\r\nAUTH\r\n$16384\r\n", "-unauthenticated bulk length"),
        (&"a".repeat(BYTES_MAX_BEFORE_LOGIN), "-too big inline request"),
    ] {
        assert_eq!(parse(stream, BEFORE_LOGIN), [expected]);
        assert_eq!(parse(stream, LOGGED_IN), [""; 0]);
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the seeds are the test's own input")]
fn the_fuzz_target_passes_for_every_seed() {
    let seeds = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fuzz/seeds/resp")).unwrap();
    let seeds: Vec<_> = seeds.map(|entry| std::fs::read(entry.unwrap().path()).unwrap()).collect();
    assert!(seeds.len() >= 4, "only {} seeds", seeds.len());
    for seed in seeds {
        for at in 0..seed.len() {
            fuzz::check(&seed[..=at]);
            fuzz::check(&[&seed[..at], &seed[at + 1..]].concat());
        }
    }
}

proptest! {
    #[test]
    fn any_commands_are_read_back_whatever_their_pieces(commands in vec(vec(vec(any::<u8>(), 0..30), 1..6), 0..6), piece in 1..99_usize) {
        let commands: Vec<Vec<Bytes>> = commands.into_iter().map(|args| args.into_iter().map(Bytes::from).collect()).collect();
        let stream: Vec<u8> = commands.iter().flat_map(|args| fuzz::encode(args)).collect();
        let (requests, error) = fuzz::requests(&stream, piece, LOGGED_IN);
        prop_assert_eq!((requests.into_iter().map(|request| request.args).collect::<Vec<_>>(), error), (commands, None));
    }

    #[test]
    fn any_mix_of_the_protocols_tokens_passes_the_fuzz_target(stream in r#".(\*[0-3]\r\n|\$[0-2]\r\n|\r\n|[a1 "'\\x*$\n-]){0,30}"#) {
        fuzz::check(stream.as_bytes());
    }
}
