//! Zstandard: one or more frames.

use std::io::{self, ErrorKind, Read, Write};

use ::zstd::stream::write::Encoder;
use ::zstd::zstd_safe::{DCtx, DParameter, ErrorCode, InBuffer, OutBuffer, get_error_name};

use super::spare;

/// The binary logarithm of the largest window: 128 MiB, which the highest level needs. Only the filled part of a window is touched, so the
/// limit on the output limits that memory too.
const WINDOW_LOG_MAX: u32 = 27;

pub(super) fn compress(raw: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let mut encoder = Encoder::new(out, ::zstd::DEFAULT_COMPRESSION_LEVEL)?;
    encoder.set_pledged_src_size(Some(raw.len() as u64))?;
    encoder.write_all(raw)?;
    encoder.finish().map(|_| ())
}

/// A reader that borrows its thread's context.
pub(super) struct Decoder<'a> {
    /// `None` only once it is given back.
    context: Option<DCtx<'static>>,
    input: InBuffer<'a>,
    is_frame_complete: bool,
}

impl Decoder<'_> {
    pub(super) fn new(compressed: &[u8], window_bytes_max: usize) -> io::Result<Decoder<'_>> {
        let mut context = spare::take_context();
        context
            .set_parameter(DParameter::WindowLogMax(WINDOW_LOG_MAX.min(window_bytes_max.ilog2())))
            .map_err(error_of)?;
        Ok(Decoder { context: Some(context), input: InBuffer::around(compressed), is_frame_complete: false })
    }
}

impl Read for Decoder<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let context = self.context.as_mut().expect("the decoder has not been dropped");
        let mut output = OutBuffer::around(out);
        while output.pos() == 0 {
            let is_consumed = self.input.pos() == self.input.src.len();
            if is_consumed && self.is_frame_complete {
                break;
            }
            self.is_frame_complete = context.decompress_stream(&mut output, &mut self.input).map_err(error_of)? == 0;
            if is_consumed && !self.is_frame_complete && output.pos() == 0 {
                return Err(io::Error::new(ErrorKind::UnexpectedEof, "incomplete frame"));
            }
        }
        Ok(output.pos())
    }
}

impl Drop for Decoder<'_> {
    fn drop(&mut self) {
        self.context.take().into_iter().for_each(spare::keep_context);
    }
}

fn error_of(code: ErrorCode) -> io::Error {
    io::Error::other(get_error_name(code))
}
