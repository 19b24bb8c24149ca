//! Compressing and encrypting a file, piece by piece.
//!
//! Owns: the order of both, and the public keys that a program was given.
//! Always holds: one key that cannot be read is an error, never a file for the others or for everybody.

use std::{
    io::{self, Write},
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use age::{Encryptor, stream::StreamWriter};
use zstd::stream::write::Encoder;

use crate::api::{Recipient, RecipientsRefused, recipients};

/// zstd's own choice between size and time.
const LEVEL: i32 = 3;

/// Compresses into memory, with a checksum at the end.
pub(in super::super) fn compressor() -> io::Result<Encoder<'static, Vec<u8>>> {
    let mut encoder = Encoder::new(Vec::new(), LEVEL)?;
    encoder.include_checksum(true)?;
    Ok(encoder)
}

/// For whom files are encrypted: at least one.
#[derive(Clone)]
pub(in super::super) struct Recipients(Arc<[Recipient]>);

impl Recipients {
    /// Those of a command line; None where it names nobody.
    pub(in super::super) fn read(written: &[String]) -> Result<Option<Self>, RecipientsRefused> {
        (!written.is_empty()).then(|| Ok(Self(recipients(written)?.into()))).transpose()
    }

    /// Encrypts a file that is in memory.
    pub(in super::super) fn encrypt(&self, file: &[u8]) -> io::Result<Vec<u8>> {
        let mut writer = self.writer(Vec::new())?;
        writer.write_all(file)?;
        writer.finish()
    }

    fn writer<W: Write>(&self, to: W) -> io::Result<StreamWriter<W>> {
        let keys = self.0.iter().map(|it| it.as_ref() as &dyn age::Recipient);
        Encryptor::with_recipients(keys).map_err(io::Error::other)?.wrap_output(to)
    }
}

/// A file that is being packed.
pub(in super::super) struct Packer {
    compressor: Option<Encoder<'static, Vec<u8>>>,
    encryptor: Option<StreamWriter<Outlet>>,
    packed: Outlet,
}

impl Packer {
    pub(in super::super) fn new(
        compresses: bool,
        recipients: Option<&Recipients>,
    ) -> io::Result<Self> {
        let packed = Outlet::default();
        Ok(Self {
            compressor: compresses.then(compressor).transpose()?,
            encryptor: recipients.map(|it| it.writer(packed.clone())).transpose()?,
            packed,
        })
    }

    /// Takes the next piece, and gives what is packed by now.
    pub(in super::super) fn put(&mut self, piece: &[u8]) -> io::Result<Vec<u8>> {
        match &mut self.compressor {
            Some(compressor) => {
                compressor.write_all(piece)?;
                let compressed = mem::take(compressor.get_mut());
                self.pass_on(&compressed)?;
            }
            None => self.pass_on(piece)?,
        }
        Ok(self.packed.take())
    }

    /// Gives the rest.
    pub(in super::super) fn end(mut self) -> io::Result<Vec<u8>> {
        if let Some(compressor) = self.compressor.take() {
            self.pass_on(&compressor.finish()?)?;
        }
        self.encryptor.map(StreamWriter::finish).transpose()?;
        Ok(self.packed.take())
    }

    fn pass_on(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.encryptor {
            Some(encryptor) => encryptor.write_all(bytes),
            None => self.packed.write_all(bytes),
        }
    }
}

/// A buffer with two owners: age gives back what it writes to only at the end of the file.
#[derive(Clone, Default)]
struct Outlet(Arc<Mutex<Vec<u8>>>);

impl Outlet {
    fn lock(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self) -> Vec<u8> {
        mem::take(&mut self.lock())
    }
}

impl Write for Outlet {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
