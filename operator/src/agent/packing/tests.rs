//! Tests of packing round trips and of key file parsing.

use age::secrecy::ExposeSecret;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};

use super::{unpack::PIECE, *};
use crate::agent::open_folder;

/// Generates an `age` key pair and returns the public and the secret key.
#[expect(deprecated, reason = "X25519 is the default key type of `age-keygen`")]
fn key() -> (String, String) {
    let key = age::x25519::Identity::generate();
    (key.to_public().to_string(), key.to_string().expose_secret().to_owned())
}

fn keys(file: impl AsRef<[u8]>) -> Identities {
    let mut keys = Identities::default();
    keys.add("key.txt", file.as_ref());
    keys
}

fn noise(length: usize) -> Vec<u8> {
    let mut random = fastrand::Rng::with_seed(1);
    (0..length).map(|_| random.u8(..)).collect()
}

fn pack(content: &[u8], compresses: bool, public: &[String]) -> Vec<u8> {
    let recipients = Recipients::read(public).unwrap();
    let mut packer = Packer::new(compresses, recipients.as_ref()).unwrap();
    let begun: Vec<u8> = content.chunks(5000).flat_map(|it| packer.put(it).unwrap()).collect();
    let rest = packer.end().unwrap();
    assert!(rest.len() < 4 * PIECE, "output must be streamed, not buffered until the end");
    [begun, rest].concat()
}

/// Streams `file`, starting with chunks that are shorter than the magic bytes.
fn coming(file: &[u8]) -> Pieces {
    let (head, rest) = file.split_at(file.len().min(30));
    let pieces: Vec<_> = head.chunks(3).chain([rest]).map(Bytes::copy_from_slice).collect();
    stream::iter(pieces).map(Ok).boxed()
}

async fn unpack(file: Pieces, keys: &Identities) -> Result<Vec<u8>, UnpackFailed> {
    Ok(unpacked(file, keys).await?.try_collect::<Vec<_>>().await?.concat())
}

#[tokio::test]
async fn what_was_packed_comes_back_and_what_was_cut_or_changed_does_not() {
    let (public, secret) = key();
    let (both, keys) = ([key().0, public], keys(secret));
    for content in [noise(1000), noise(5 * PIECE), vec![0; 2 * PIECE + 1]] {
        assert!(pack(&content, false, &[]) == content);
        for (compresses, public) in [(true, &both[..0]), (false, &both), (true, &both)] {
            let mut file = pack(&content, compresses, public);
            assert!(unpack(coming(&file), &keys).await.unwrap() == content);
            let last = file.len() - 1;
            for length in [last / 2, last] {
                assert!(unpack(coming(&file[..length]), &keys).await.is_err(), "{length}");
            }
            file[last] ^= 1;
            let changed = unpack(coming(&file), &keys).await;
            assert!(matches!(changed, Err(UnpackFailed::Damaged(_))));
        }
    }
}

#[tokio::test]
async fn a_store_that_breaks_off_is_not_taken_for_damage() {
    let (public, secret) = key();
    let file = pack(&noise(2000), true, &[public]);
    for length in [40, 1500] {
        let away = object_store::Error::NotSupported { source: "away".into() };
        let file = coming(&file[..length]).chain(stream::iter([Err(away.into())]));
        assert!(matches!(unpack(file.boxed(), &keys(&secret)).await, Err(UnpackFailed::Store(_))));
    }
}

#[tokio::test]
async fn keys_are_found_however_their_file_was_saved() {
    let ((public, secret), (_, other)) = (key(), key());
    let whole = format!("\u{feff}# created: today\r\n# public key: {public}\r\n{secret}\r\n");
    let file = pack(b"data", false, &[public]);
    for saved in [
        whole.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        whole.into_bytes(),
        format!("\u{feff}{secret}").into_bytes(),
        format!("{other}\n\n{}\n  \"{secret}\" # since May", &other[..30]).into_bytes(),
    ] {
        assert_eq!(unpack(coming(&file), &keys(saved)).await.unwrap(), b"data");
    }
}

#[tokio::test]
async fn post_quantum_keys_do_as_well() {
    let key = age::pq::Identity::generate();
    let file = pack(b"data", true, &[key.to_public().to_string()]);
    let keys = keys(key.to_string().expose_secret());
    assert_eq!(unpack(coming(&file), &keys).await.unwrap(), b"data");
}

#[tokio::test]
async fn why_no_key_fits_is_told() {
    let (public, secret) = key();
    let file = pack(b"data", false, std::slice::from_ref(&public));
    for (keys, why) in [
        (Identities::default(), Locked::NotNamed),
        (keys(public), Locked::NoKey),
        (keys(format!("# {secret}\n{}", key().1)), Locked::OtherKey),
        (
            keys(format!("\n{}", &secret[..70])),
            Locked::Misspelt { file: "key.txt".into(), line: 2 },
        ),
    ] {
        let told = unpack(coming(&file), &keys).await;
        assert!(matches!(&told, Err(UnpackFailed::Locked(it)) if *it == why), "{told:?}");
    }
}

#[tokio::test]
async fn keys_are_named_by_their_file_or_its_folder_and_never_by_themselves() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().to_str().unwrap();
    for name in ["Schlüssel (alt).txt", "new"] {
        std::fs::write(format!("{folder}/{name}"), key().1).unwrap();
    }
    let read = async |place: String| {
        Identities::read(&[place], &open_folder).await.map(|it| it.all().count())
    };
    for (below, found) in [("", 2), ("/", 2), ("/Schlüssel (alt).txt", 1)] {
        assert_eq!(read(format!("{folder}{below}")).await.unwrap(), found, "{below}");
    }
    assert!(matches!(read(format!("{folder}/none")).await, Err(KeysUnreadable::File(..))));
    assert!(matches!(read(key().1).await, Err(KeysUnreadable::Pasted)));
}
