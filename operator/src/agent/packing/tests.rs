//! Tests of packing round trips and of key file parsing.

use age::secrecy::ExposeSecret;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};

use super::{unpack::CHUNK_BYTES, *};
use crate::agent::open_directory;

/// Generates an `age` key pair and returns the public and the secret key.
#[expect(deprecated, reason = "X25519 is the default key type of `age-keygen`")]
fn generate_key_pair() -> (String, String) {
    let key = age::x25519::Identity::generate();
    (key.to_public().to_string(), key.to_string().expose_secret().to_owned())
}

fn identities_from_file(file: impl AsRef<[u8]>) -> DecryptionKeys {
    let mut keys = DecryptionKeys::default();
    keys.add_keys_from_file("key.txt", file.as_ref());
    keys
}

fn random_bytes(length: usize) -> Vec<u8> {
    let mut random = fastrand::Rng::with_seed(1);
    (0..length).map(|_| random.u8(..)).collect()
}

fn pack(content: &[u8], compresses: bool, public: &[String]) -> Vec<u8> {
    let recipients = EncryptionRecipients::parse(public).unwrap();
    let mut packer = CompressingEncryptor::new(compresses, recipients.as_ref()).unwrap();
    let streamed: Vec<u8> =
        content.chunks(5000).flat_map(|it| packer.pack_chunk(it).unwrap()).collect();
    let rest = packer.finish().unwrap();
    assert!(rest.len() < 4 * CHUNK_BYTES, "output must be streamed, not buffered until the end");
    [streamed, rest].concat()
}

/// Streams `file`, starting with chunks that are shorter than the magic bytes.
fn chunked_stream(file: &[u8]) -> ChunkStream {
    let (head, rest) = file.split_at(file.len().min(30));
    let pieces: Vec<_> = head.chunks(3).chain([rest]).map(Bytes::copy_from_slice).collect();
    stream::iter(pieces).map(Ok).boxed()
}

async fn unpack(file: ChunkStream, keys: &DecryptionKeys) -> Result<Vec<u8>, UnpackError> {
    Ok(unpack_stream(file, keys).await?.try_collect::<Vec<_>>().await?.concat())
}

#[tokio::test]
async fn packed_file_round_trips_and_corruption_is_detected() {
    let (public, secret) = generate_key_pair();
    let (both, keys) = ([generate_key_pair().0, public], identities_from_file(secret));
    for content in [random_bytes(1000), random_bytes(5 * CHUNK_BYTES), vec![0; 2 * CHUNK_BYTES + 1]]
    {
        assert!(pack(&content, false, &[]) == content);
        for (compresses, public) in [(true, &both[..0]), (false, &both), (true, &both)] {
            let mut file = pack(&content, compresses, public);
            assert!(unpack(chunked_stream(&file), &keys).await.unwrap() == content);
            let last = file.len() - 1;
            for length in [last / 2, last] {
                assert!(unpack(chunked_stream(&file[..length]), &keys).await.is_err(), "{length}");
            }
            file[last] ^= 1;
            let changed = unpack(chunked_stream(&file), &keys).await;
            assert!(matches!(changed, Err(UnpackError::Damaged(_))));
        }
    }
}

#[tokio::test]
async fn store_error_is_not_reported_as_corruption() {
    let (public, secret) = generate_key_pair();
    let file = pack(&random_bytes(2000), true, &[public]);
    for length in [40, 1500] {
        let away = object_store::Error::NotSupported { source: "away".into() };
        let file = chunked_stream(&file[..length]).chain(stream::iter([Err(away.into())]));
        let unpacked = unpack(file.boxed(), &identities_from_file(&secret)).await;
        assert!(matches!(unpacked, Err(UnpackError::Store(_))));
    }
}

#[tokio::test]
async fn keys_are_found_however_their_file_was_saved() {
    let ((public, secret), (_, other)) = (generate_key_pair(), generate_key_pair());
    let whole = format!("\u{feff}# created: today\r\n# public key: {public}\r\n{secret}\r\n");
    let file = pack(b"data", false, &[public]);
    for saved in [
        whole.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        whole.into_bytes(),
        format!("\u{feff}{secret}").into_bytes(),
        format!("{other}\n\n{}\n  \"{secret}\" # since May", &other[..30]).into_bytes(),
    ] {
        let keys = identities_from_file(saved);
        assert_eq!(unpack(chunked_stream(&file), &keys).await.unwrap(), b"data");
    }
}

#[tokio::test]
async fn post_quantum_keys_round_trip() {
    let key = age::pq::Identity::generate();
    let file = pack(b"data", true, &[key.to_public().to_string()]);
    let keys = identities_from_file(key.to_string().expose_secret());
    assert_eq!(unpack(chunked_stream(&file), &keys).await.unwrap(), b"data");
}

#[tokio::test]
async fn decryption_error_explains_why_no_key_matches() {
    let (public, secret) = generate_key_pair();
    let file = pack(b"data", false, std::slice::from_ref(&public));
    let commented_out = format!("# {secret}\n{}", generate_key_pair().1);
    let malformed = DecryptionKeyError::Misspelt { file: "key.txt".into(), line: 2 };
    for (keys, why) in [
        (DecryptionKeys::default(), DecryptionKeyError::NotNamed),
        (identities_from_file(public), DecryptionKeyError::NoKey),
        (identities_from_file(commented_out), DecryptionKeyError::OtherKey),
        (identities_from_file(format!("\n{}", &secret[..70])), malformed),
    ] {
        let result = unpack(chunked_stream(&file), &keys).await;
        assert!(matches!(&result, Err(UnpackError::Locked(it)) if *it == why), "{result:?}");
    }
}

#[tokio::test]
async fn identity_argument_accepts_files_and_directories_but_not_keys() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().to_str().unwrap();
    for name in ["Schlüssel (alt).txt", "new"] {
        std::fs::write(format!("{folder}/{name}"), generate_key_pair().1).unwrap();
    }
    let read = async |path: String| {
        DecryptionKeys::load(&[path], &open_directory).await.map(|it| it.iter_keys().count())
    };
    for (below, found) in [("", 2), ("/", 2), ("/Schlüssel (alt).txt", 1)] {
        assert_eq!(read(format!("{folder}{below}")).await.unwrap(), found, "{below}");
    }
    assert!(matches!(read(format!("{folder}/none")).await, Err(KeyFileError::File(..))));
    assert!(matches!(read(generate_key_pair().1).await, Err(KeyFileError::Pasted)));
}
