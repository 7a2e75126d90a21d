//! Arbitrary bytes as a Redis client's stream: they are split into the same requests whatever the pieces in which they arrive, no request
//! exceeds the limits, and each one is read back as it was when it is sent again as an array.

use bytes::{Bytes, BytesMut};

use crate::parser::{ARGUMENT_COST, Limits, Parser, ProtocolError, Request};

/// The limit is small, so that the fuzzer can produce requests beyond it.
const COST_MAX: usize = 2_000;

/// Checks a stream. The first byte of `data` determines the size of the pieces in which the rest arrives, and whether the client has logged
/// in.
pub fn check(data: &[u8]) {
    let Some((first, stream)) = data.split_first() else { return };
    let limits = Limits { cost_max: COST_MAX, is_logged_in: first % 2 == 1 };
    let whole = requests(stream, stream.len(), limits);
    assert_eq!(requests(stream, 1 + usize::from(first / 2), limits), whole);
    for Request { args, cost } in whole.0 {
        assert!(!args.is_empty());
        assert!(cost >= args.iter().map(|arg| arg.len() + ARGUMENT_COST).sum());
        let (again, end) = requests(&encode(&args), 7, Limits { cost_max: usize::MAX, is_logged_in: true });
        assert_eq!((again.into_iter().map(|request| request.args).collect(), end), (vec![args], None));
    }
}

/// The requests of `stream` when it arrives in pieces of `piece` bytes, and the error that ends it, if any.
pub(crate) fn requests(stream: &[u8], piece: usize, limits: Limits) -> (Vec<Request>, Option<ProtocolError>) {
    let (mut parser, mut buffer, mut requests) = (Parser::default(), BytesMut::new(), Vec::new());
    for piece in stream.chunks(piece.max(1)) {
        buffer.extend_from_slice(piece);
        loop {
            match parser.next(&mut buffer, limits) {
                Ok(Some(request)) => requests.push(request),
                Ok(None) => break,
                Err(error) => {
                    assert_eq!(parser.next(&mut buffer, limits).as_ref(), Err(&error));
                    return (requests, Some(error));
                }
            }
        }
        assert!(parser.needed_bytes() == 0 || parser.needed_bytes() + parser.overhead() <= limits.cost_max);
    }
    (requests, None)
}

/// A request as an array of bulk strings.
pub(crate) fn encode(args: &[Bytes]) -> Vec<u8> {
    let bulk = |arg: &Bytes| [format!("${}\r\n", arg.len()).as_bytes(), arg, b"\r\n"].concat();
    format!("*{}\r\n", args.len()).into_bytes().into_iter().chain(args.iter().flat_map(bulk)).collect()
}
