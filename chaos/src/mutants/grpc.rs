//! Rewrites the message inside a gRPC length-prefixed frame.

use bytes::Bytes;

/// Length of the frame header: one compression flag byte and a four-byte message length.
const FRAME_HEADER_BYTES: usize = 5;

/// Applies `change` to the message in `body`. Returns `None` unless `body` is exactly one uncompressed frame.
pub(super) fn rewrite_message(body: &Bytes, change: fn(Vec<u8>) -> Vec<u8>) -> Option<Bytes> {
    let message = body.get(FRAME_HEADER_BYTES..)?;
    let length = u32::from_be_bytes(body.get(1..FRAME_HEADER_BYTES)?.try_into().ok()?);
    if body[0] != 0 || message.len() != usize::try_from(length).ok()? {
        return None;
    }
    let changed = change(message.to_vec());
    let length = u32::try_from(changed.len()).ok()?;
    let mut framed = vec![0];
    framed.extend(length.to_be_bytes());
    framed.extend(changed);
    Some(framed.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_changed_inside_its_frame() {
        let body = Bytes::from_static(&[0, 0, 0, 0, 2, 7, 8]);
        let changed = rewrite_message(&body, |message| message[..1].to_vec());
        assert_eq!(changed, Some(Bytes::from_static(&[0, 0, 0, 0, 1, 7])));
        assert_eq!(rewrite_message(&Bytes::from_static(&[1, 0, 0, 0, 0]), |it| it), None);
        assert_eq!(rewrite_message(&Bytes::from_static(&[0, 0]), |it| it), None);
    }
}
