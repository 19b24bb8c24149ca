//! Compresses and encrypts a file as a stream.
//!
//! Invariants: an invalid `age` public key is an error. There is no fallback to the remaining keys or to plaintext.

use std::{
    io::{self, Write},
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use age::{Encryptor, stream::StreamWriter};
use zstd::stream::write::Encoder;

use crate::api::{EncryptionRecipient, InvalidRecipients, parse_recipients};

/// zstd's default compression level.
const COMPRESSION_LEVEL: i32 = 3;

/// Creates an in-memory zstd encoder that appends a checksum.
pub(in super::super) fn zstd_encoder() -> io::Result<Encoder<'static, Vec<u8>>> {
    let mut encoder = Encoder::new(Vec::new(), COMPRESSION_LEVEL)?;
    encoder.include_checksum(true)?;
    Ok(encoder)
}

/// A non-empty list of `age` public keys to encrypt to.
#[derive(Clone)]
pub(in super::super) struct EncryptionRecipients(Arc<[EncryptionRecipient]>);

impl EncryptionRecipients {
    /// Parses the `--recipient` arguments. Returns `None` if there are none.
    pub(in super::super) fn parse(written: &[String]) -> Result<Option<Self>, InvalidRecipients> {
        (!written.is_empty()).then(|| Ok(Self(parse_recipients(written)?.into()))).transpose()
    }

    pub(in super::super) fn encrypt(&self, file: &[u8]) -> io::Result<Vec<u8>> {
        let mut writer = self.encrypting_writer(Vec::new())?;
        writer.write_all(file)?;
        writer.finish()
    }

    fn encrypting_writer<W: Write>(&self, output: W) -> io::Result<StreamWriter<W>> {
        let keys = self.0.iter().map(|it| it.as_ref() as &dyn age::Recipient);
        Encryptor::with_recipients(keys).map_err(io::Error::other)?.wrap_output(output)
    }
}

/// Compresses and encrypts a file chunk by chunk. Both steps are optional.
pub(in super::super) struct CompressingEncryptor {
    compressor: Option<Encoder<'static, Vec<u8>>>,
    encryptor: Option<StreamWriter<EncryptedOutputBuffer>>,
    packed: EncryptedOutputBuffer,
}

impl CompressingEncryptor {
    pub(in super::super) fn new(
        compresses: bool,
        recipients: Option<&EncryptionRecipients>,
    ) -> io::Result<Self> {
        let packed = EncryptedOutputBuffer::default();
        Ok(Self {
            compressor: compresses.then(zstd_encoder).transpose()?,
            encryptor: recipients.map(|it| it.encrypting_writer(packed.clone())).transpose()?,
            packed,
        })
    }

    /// Compresses and encrypts the next chunk, as configured, and returns the output that is ready so far.
    pub(in super::super) fn pack_chunk(&mut self, chunk: &[u8]) -> io::Result<Vec<u8>> {
        if let Some(compressor) = &mut self.compressor {
            compressor.write_all(chunk)?;
            let compressed = mem::take(compressor.get_mut());
            self.write_with_optional_encryption(&compressed)?;
        } else {
            self.write_with_optional_encryption(chunk)?;
        }
        Ok(self.packed.take())
    }

    pub(in super::super) fn finish(mut self) -> io::Result<Vec<u8>> {
        if let Some(compressor) = self.compressor.take() {
            self.write_with_optional_encryption(&compressor.finish()?)?;
        }
        self.encryptor.map(StreamWriter::finish).transpose()?;
        Ok(self.packed.take())
    }

    fn write_with_optional_encryption(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.encryptor {
            Some(encryptor) => encryptor.write_all(bytes),
            None => self.packed.write_all(bytes),
        }
    }
}

/// A byte buffer from which encrypted output can be taken while `age` is still writing to it. It must be shared,
/// because `age` owns its output writer until the file ends.
#[derive(Clone, Default)]
struct EncryptedOutputBuffer(Arc<Mutex<Vec<u8>>>);

impl EncryptedOutputBuffer {
    fn lock(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self) -> Vec<u8> {
        mem::take(&mut self.lock())
    }
}

impl Write for EncryptedOutputBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
