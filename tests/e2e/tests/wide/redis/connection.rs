//! The listener and its connections: the commands around streams, pipelines, MULTI, blocking, and bad input.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::Result;
use testkit::{Broker, Kcat, Launcher, OttlaCli, Page, Resp, RespClient, free_port, wait};

const COMMAND_MEMORY: &str = "ottla_redis_command_memory_held_bytes";

fn start(settings: &[&str]) -> Result<(Broker, RespClient)> {
    let broker = Launcher::default().settings(settings).admin()?.redis()?.start()?;
    let client = broker.redis_client()?;
    Ok((broker, client))
}

/// Sends the commands of `script` as one pipeline. Each line has a command, `=>`, and the beginning of its reply.
#[track_caller]
fn converse(client: &mut RespClient, script: &str) {
    let lines: Vec<_> = script.lines().filter_map(|line| line.trim().split_once(" => ")).collect();
    let pipeline: Vec<u8> = lines.iter().flat_map(|(command, _)| RespClient::encode(command.split(' '))).collect();
    client.send_bytes(&pipeline).expect("the pipeline is sent");
    for (command, expected) in lines {
        let reply = format!("{:?}", client.receive().expect(command));
        assert!(reply.starts_with(expected), "{command} => {reply}");
    }
}

fn metric(broker: &Broker, name: &str) -> u64 {
    let page = Page::get(broker.admin_address(), "/metrics").expect("the page is served").body;
    page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect(name)
}

fn wait_for_metric(broker: &Broker, name: &str, value: u64) {
    wait::until(&format!("{name} is {value}"), || (metric(broker, name) == value).then_some(()));
}

#[test]
fn the_commands_around_streams_reply_as_redis_does() -> Result<()> {
    let (broker, mut client) = start(&[])?;
    converse(
        &mut client,
        r#"PING => +PONG
        ping a => "a"
        PING a b => -ERR wrong number of arguments for 'ping' command
        SET a b => -ERR unknown command 'SET', with args beginning with: 'a' 'b' (Ottla serves streams only)
        SELECT 0 => +OK
        SELECT 1 => -ERR DB index is out of range
        AUTH secret => -ERR AUTH <password> called without any password configured
        HELLO => ["server", "redis", "version", "7.2.0", "proto", 2, "id",
        HELLO 4 => -NOPROTO
        HELLO 3 SETNAME => -ERR Syntax error in HELLO option 'SETNAME'
        CLIENT GETNAME => $-1
        HELLO 3 SETNAME me => %["server", "redis", "version", "7.2.0", "proto", 3, "id",
        CLIENT GETNAME => "me"
        CLIENT SETINFO LIB-NAME test => +OK
        CLIENT SETNAME => -ERR wrong number of arguments for 'client|setname' command
        CLIENT MAINT_NOTIFICATIONS ON => -ERR unknown subcommand 'MAINT_NOTIFICATIONS'. Try CLIENT HELP.
        XADD a:1 1-1 f v => "1-1"
        XADD b 1-1 f v => "1-1"
        XREAD STREAMS a:1 b none 0 1-1 0 => %["a:1", [["1-1", ["f", "v"]]]]
        EXISTS a:1 b none b => 3
        TYPE b => +stream
        TTL b => -1
        PTTL none => -2
        DBSIZE => 2
        KEYS a:* => ["a:1"]
        SCAN 0 MATCH [b-c] COUNT 5 TYPE stream => ["0", ["b"]]
        SCAN x => -ERR invalid cursor
        DEL b none => 1
        TYPE b => +none
        INFO keyspace => ="txt:# Keyspace\r\ndb0:keys=1,
        COMMAND INFO del set => [["del", -2, ~[+write], 1, -1, 1, ~[], ~[], ~[], []], null]
        CONFIG GET DATA* => %["databases", "1"]
        CONFIG SET maxmemory 1 => -ERR Redis' parameters have no effect
        FLUSHALL => -ERR FLUSHALL and FLUSHDB are disabled: set redis.flush.enable=true
        RESET => +RESET
        XREAD STREAMS a:1 1-1 => *-1
        QUIT => +OK"#,
    );
    assert!(client.is_closed()?);
    assert_eq!(["commands", "errors"].map(|name| metric(&broker, &format!("ottla_redis_{name}_total"))), [37, 11]);
    wait_for_metric(&broker, "ottla_redis_connections", 0);
    Ok(())
}

#[test]
fn a_multi_runs_on_one_stream_or_not_at_all() -> Result<()> {
    converse(
        &mut start(&[])?.1,
        r#"EXEC => -ERR EXEC without MULTI
        MULTI => +OK
        MULTI => -ERR MULTI calls can not be nested
        XADD s 1-1 a b => +QUEUED
        PING => +QUEUED
        XADD s nonsense a b => +QUEUED
        XREAD BLOCK 0 STREAMS s $ => +QUEUED
        EXISTS s => +QUEUED
        EXEC => ["1-1", +PONG, -ERR Invalid stream ID specified as stream command argument, *-1, 1]
        MULTI => +OK
        XADD s * a b => +QUEUED
        XADD s => -ERR wrong number of arguments
        EXEC => -EXECABORT
        MULTI => +OK
        XADD s * a b => +QUEUED
        XADD t * a b => +QUEUED
        EXEC => -CROSSSLOT
        MULTI => +OK
        DEL s => +QUEUED
        DISCARD => +OK
        XLEN s => 1
        EXISTS t => 0"#,
    );
    Ok(())
}

#[test]
fn settings_allow_a_multi_on_several_streams_and_a_flush_of_streams_alone() -> Result<()> {
    let (broker, mut client) = start(&["redis.multi.cross.stream.enable=true", "redis.flush.enable=true"])?;
    OttlaCli::new(broker.bootstrap()).run(&["topic", "create", "kept"], b"")?;
    converse(
        &mut client,
        r#"MULTI => +OK
        XADD s 1-1 a b => +QUEUED
        XADD t 2-1 a b => +QUEUED
        XADD s 3-1 a b => +QUEUED
        EXEC => ["1-1", "2-1", "3-1"]
        CONFIG SET stream-node-max-entries 1 => +OK
        CONFIG SET requirepass secret => -ERR
        FUNCTION FLUSH => +OK
        FLUSHALL SYNC => +OK
        KEYS * => ["kept"]"#,
    );
    Ok(())
}

#[test]
fn a_pipeline_that_is_written_before_any_reply_is_read_gets_all_replies_in_order() -> Result<()> {
    let (broker, mut client) = start(&[])?;
    // Requests and replies each exceed what the kernel and the first megabyte of unsent replies hold.
    let (rounds, padding) = (20_000, "x".repeat(1000));
    let round = |number: i64| {
        let (id, echo) = (format!("1-{number}"), format!("{number}{padding}"));
        let adds = ["s", "t"].map(|key| RespClient::encode(["XADD", key, &id, "a", "b"]));
        [adds.concat(), RespClient::encode(["ECHO", &echo])].concat()
    };
    client.send_bytes(&(1..=rounds).map(round).collect::<Vec<_>>().concat())?;
    for number in 1..=rounds {
        for expected in [format!("1-{number}"), format!("1-{number}"), format!("{number}{padding}")] {
            assert_eq!(client.receive()?.text()?, expected);
        }
    }
    wait_for_metric(&broker, COMMAND_MEMORY, 0);
    Ok(())
}

#[test]
fn a_pipeline_keeps_its_order_under_both_keys_of_a_stream() -> Result<()> {
    converse(
        &mut start(&[])?.1,
        r#"XADD o 1-1 a b => "1-1"
        XADD o#0 2-1 a b => "2-1"
        XADD o 3-1 a b => "3-1"
        XREAD STREAMS o#0 2-1 => [["o#0", [["3-1", ["a", "b"]]]]]"#,
    );
    Ok(())
}

/// MULTI and `count` XADDs of 2 KB.
fn open_multi(key: &str, count: usize) -> Vec<u8> {
    let add = RespClient::encode(["XADD", key, "*", "value", &"x".repeat(2000)]);
    [RespClient::encode(["MULTI"]), add.repeat(count)].concat()
}

#[test]
fn multis_that_do_not_fit_into_memory_together_all_run_and_hold_up_no_kafka_producer() -> Result<()> {
    const COUNT: usize = 15_000;
    let (broker, mut first) = start(&[])?;
    let exec = |client: &mut RespClient| -> Result<()> {
        client.send(["EXEC"])?;
        (0..=COUNT).try_for_each(|_| client.receive()?.ok().map(drop))?;
        assert!(matches!(client.receive()?, Resp::Array(ids) if ids.len() == COUNT));
        Ok(())
    };
    first.send_bytes(&open_multi("first", COUNT))?;
    wait::until("the MULTI is held", || (metric(&broker, COMMAND_MEMORY) > 30_000_000).then_some(()));
    let clients = (0..4).map(|_| broker.redis_client()).collect::<Result<Vec<_>>>()?;
    std::thread::scope(|scope| {
        let run = |(mut client, key): (RespClient, &'static str)| {
            scope.spawn(move || client.send_bytes(&open_multi(key, COUNT)).and_then(|()| exec(&mut client)))
        };
        let others = Vec::from_iter(clients.into_iter().zip(["a", "b", "c", "d"]).map(run));
        wait::until("the others have begun", || (metric(&broker, COMMAND_MEMORY) > 44_000_000).then_some(()));
        OttlaCli::new(broker.bootstrap()).run(&["produce", "kafka"], &vec![b'x'; 300_000])?;
        broker.redis_client()?.call(["XADD", "small", "*", "value", &"x".repeat(300_000)])?.ok()?;
        exec(&mut first)?;
        others.into_iter().try_for_each(|other| other.join().expect("the client does not panic"))
    })?;
    for key in ["first", "a", "b", "c", "d"] {
        assert_eq!(first.run(&format!("XLEN {key}"))?, Resp::Integer(15_000));
    }
    wait_for_metric(&broker, COMMAND_MEMORY, 0);
    Ok(())
}

#[test]
fn a_client_that_reads_nothing_holds_bounded_memory_until_it_leaves() -> Result<()> {
    let (broker, mut client) = start(&[])?;
    client.call(["XADD", "s", "*", "value", &"x".repeat(500_000)])?.ok()?;
    let mut greedy = broker.redis_client()?;
    greedy.send_bytes(&RespClient::encode(["XRANGE", "s", "-", "+"]).repeat(1000))?;
    let held = || metric(&broker, "ottla_response_memory_held_bytes");
    wait::until("replies are held", || (held() > 0).then_some(()));
    assert_eq!(client.run("XRANGE s - +")?.entries()?.len(), 1);
    assert!(held() < 16 << 20, "{} bytes are held", held());
    drop(greedy);
    wait_for_metric(&broker, "ottla_response_memory_held_bytes", 0);
    Ok(())
}

#[test]
fn a_blocked_read_ends_with_an_entry_with_its_client_or_with_the_node() -> Result<()> {
    let (mut broker, mut writer) = start(&[])?;
    writer.run("XGROUP CREATE s g $ MKSTREAM")?;
    let block = |broker: &Broker| -> Result<RespClient> {
        let mut reader = broker.redis_client()?;
        reader.send_bytes(b"PING\r\nXREADGROUP GROUP g c BLOCK 0 STREAMS s >\r\nPING\r\n")?;
        assert_eq!(reader.receive()?.text()?, "PONG");
        wait_for_metric(broker, "ottla_redis_blocked_clients", 1);
        Ok(reader)
    };
    for pipelined in [0, 4_000, 50_000] {
        block(&broker)?.send_bytes(&b"PING\r\n".repeat(pipelined))?;
        wait_for_metric(&broker, "ottla_redis_blocked_clients", 0);
    }

    let mut reader = block(&broker)?;
    let id = writer.run("XADD s * a b")?.id()?;
    assert_eq!(reader.receive()?.entries_read()?[0].id, id);
    assert_eq!(reader.receive()?.text()?, "PONG");

    let mut reader = block(&broker)?;
    broker.stop()?;
    assert!(reader.is_closed()? && broker.stderr().contains("shut down cleanly"));
    Ok(())
}

#[test]
fn bad_input_gets_an_error_and_ends_only_its_connection() -> Result<()> {
    let (broker, mut client) = start(&["socket.request.max.bytes=2000000"])?;
    let too_large = RespClient::encode(["XADD", "s", "*", "value", &"x".repeat(5_000_000)]);
    for (bytes, reason) in [
        (&b"*1\r\n+PING\r\n"[..], "expected '$', got '+'"),
        (b"*1\r\n$-5\r\n", "invalid bulk length"),
        (b"ECHO \"a\r\n", "unbalanced quotes in request"),
        (&too_large, "invalid bulk length: a command may have at most 2000000 bytes"),
    ] {
        let mut sender = broker.redis_client()?;
        // On a busy machine, the node may close the connection before all of a large command is sent.
        let _ = sender.send_bytes(&[b"XADD s * a 'b c'\r\n", bytes].concat());
        sender.receive()?.id()?;
        assert_eq!(sender.receive()?, Resp::Error(format!("ERR Protocol error: {reason}")));
        assert!(sender.is_closed()?);
    }
    for head in ["POST / HTTP/1.1\r\n", "PUT / HTTP/1.1\r\nHost: localhost\r\n"] {
        let mut browser = broker.redis_client()?;
        browser.send_bytes(format!("{head}\r\nDEL s\r\n").as_bytes())?;
        while !browser.is_closed()? {
            assert!(matches!(browser.receive()?, Resp::Error(_)));
        }
    }
    broker.wait_for_log("HTTP request on a RESP listener");

    client.run("MULTI")?;
    let mut add = || client.call(["XADD", "s", "*", "value", &"x".repeat(900_000)]).and_then(Resp::ok);
    assert!(add().is_ok() && add().is_ok());
    assert_eq!(add().expect_err("too much").to_string(), "ERR the commands of a MULTI may have at most 2000000 bytes");
    assert!(client.rejection("EXEC")?.starts_with("EXECABORT"));
    assert_eq!(client.run("XLEN s")?, Resp::Integer(4));

    // A command that is far too large for the rest of its MULTI is not even received.
    client.run("MULTI")?;
    client.call(["ECHO", &"x".repeat(1_900_000)])?.ok()?;
    client.send_bytes(b"*2\r\n$4\r\nECHO\r\n$1900000\r\n")?;
    let expected = "ERR Protocol error: the commands of a MULTI may have at most 2000000 bytes";
    assert_eq!(client.receive()?, Resp::Error(expected.to_owned()));
    Ok(())
}

#[test]
fn kafkas_clients_never_learn_of_the_listener_and_cannot_take_a_stream_back_to_create_times() -> Result<()> {
    let (broker, mut client) = start(&[])?;
    let port = broker.redis_address().port();
    broker.wait_for_log(&format!("redis-cli -p {port} XADD"));
    client.run("XADD s * a b")?;
    let ottla = OttlaCli::new(broker.bootstrap());
    for described in [Kcat::new(broker.bootstrap()).run_text(&["-L"], b"")?, ottla.run(&["cluster", "describe"], b"")?]
    {
        let names = |port: u16| described.split([' ', ':', '\n']).any(|word| word == port.to_string());
        assert!(names(broker.address().port()) && !names(port), "{described}");
    }
    let alter = "topic alter s --set redis.stream=false --set message.timestamp.type=CreateTime";
    let rejected = ottla.refusal(&alter.split(' ').collect::<Vec<_>>(), b"")?;
    assert!(rejected.contains("cannot change from LogAppendTime to CreateTime"), "{rejected}");
    Ok(())
}

#[test]
fn a_port_in_use_stops_the_start_with_the_option_to_change() -> Result<()> {
    let (first, _) = start(&[])?;
    let (directory, kafka) = (tempfile::tempdir()?, SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()?)));
    let arguments = [
        "start".to_owned(),
        format!("--redis={}", first.redis_address()),
        format!("--override=listeners=PLAINTEXT://{kafka}"),
        format!("--override=log.dirs={}", directory.path().display()),
        "--override=admin.listeners=".to_owned(),
    ];
    let error = OttlaCli::offline().refusal(&arguments, b"")?;
    assert!(error.contains(" is in use by ") && error.contains(&format!("another port ({})", arguments[1])), "{error}");
    Ok(())
}
