//! Parses the CA bundles that users provide for members and for backup stores.

use base64::{Engine, engine::general_purpose::STANDARD};
use rustls::pki_types::{CertificateDer, pem::PemObject};

const PEM_BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const PEM_END: &str = "-----END CERTIFICATE-----";
const DER_CERTIFICATE_PREFIX: &[u8] = &[0x30, 0x82];

/// The error for a CA bundle that has no certificate, or a damaged one.
#[derive(Debug, thiserror::Error)]
#[error("the file is not a certificate bundle")]
pub(crate) struct InvalidCertificateBundle;

pub(crate) struct BundledCertificate {
    pub(crate) der: CertificateDer<'static>,
    /// The certificate as PEM. Well-formed PEM input is not re-encoded, because different text could change the pod
    /// template hash and so restart the members.
    pub(crate) pem: String,
}

/// Reads a DER certificate or a PEM file. A PEM file may be indented or on one line, and may have Windows line endings
/// and comments in any encoding. A blank file has no certificates.
pub(crate) fn read_bundle(
    file: &[u8],
) -> Result<Vec<BundledCertificate>, InvalidCertificateBundle> {
    if file.starts_with(DER_CERTIFICATE_PREFIX) {
        return Ok(vec![BundledCertificate { der: file.to_vec().into(), pem: encode_pem(file) }]);
    }
    let text = String::from_utf8_lossy(file).replace("\\n", "\n");
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let entries: Option<Vec<_>> = text.split(PEM_BEGIN).skip(1).map(parse_pem_block).collect();
    entries.filter(|entries| !entries.is_empty()).ok_or(InvalidCertificateBundle)
}

/// Removes byte order marks, and starts a new line after each END marker that has more text on its line. Concatenating
/// files without a final line break causes that. rustls accepts such a block, but etcd skips it.
pub(crate) fn separate_pem_blocks(pem: &str) -> String {
    let separate = |line: &str| match line
        .strip_prefix("-----END ")
        .and_then(|it| it.split_once("-----"))
    {
        Some((label, rest)) if !rest.trim().is_empty() => format!("-----END {label}-----\n{rest}"),
        _ => line.to_owned(),
    };
    pem.replace('\u{feff}', "").split_inclusive('\n').map(separate).collect()
}

/// Parses one PEM block. `after_begin` is the text after its `BEGIN` line.
fn parse_pem_block(after_begin: &str) -> Option<BundledCertificate> {
    let (content, _) = after_begin.split_once(PEM_END)?;
    let original = format!("{PEM_BEGIN}{content}{PEM_END}\n");
    if let Ok(der) = CertificateDer::from_pem_slice(original.as_bytes()) {
        return Some(BundledCertificate { der, pem: original });
    }
    let content: String = content.split_whitespace().collect();
    let repaired = format!("{PEM_BEGIN}\n{content}\n{PEM_END}\n");
    let der = CertificateDer::from_pem_slice(repaired.as_bytes()).ok()?;
    Some(BundledCertificate { pem: encode_pem(&der), der })
}

fn encode_pem(der: &[u8]) -> String {
    // 48 bytes make a line of 64 characters.
    let lines: String = der.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("{PEM_BEGIN}\n{lines}{PEM_END}\n")
}
