//! Lets rcgen sign with a CA key in any common encoding. rcgen itself reads only PKCS#8, whereas kubeadm writes PKCS#1
//! and cfssl writes SEC1.

use rcgen::{
    PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ED25519, PKCS_RSA_SHA256, PublicKeyData,
    SignatureAlgorithm, SigningKey,
};
use rustls::{
    SignatureScheme,
    crypto::ring::sign::any_supported_type,
    pki_types::{PrivateKeyDer, pem::PemObject},
    sign::Signer,
};

use super::{CertKeyPair, TlsError, certificate::inspect_leaf_certificate};

static SUPPORTED_SIGNATURE_ALGORITHMS: [(SignatureScheme, &SignatureAlgorithm); 4] = [
    (SignatureScheme::ECDSA_NISTP256_SHA256, &PKCS_ECDSA_P256_SHA256),
    (SignatureScheme::ECDSA_NISTP384_SHA384, &PKCS_ECDSA_P384_SHA384),
    (SignatureScheme::RSA_PKCS1_SHA256, &PKCS_RSA_SHA256),
    (SignatureScheme::ED25519, &PKCS_ED25519),
];

pub(super) struct CaSigningKey {
    signer: Box<dyn Signer>,
    algorithm: &'static SignatureAlgorithm,
    public_key: Vec<u8>,
}

impl CaSigningKey {
    pub(super) fn new(ca: &CertKeyPair) -> Result<Self, TlsError> {
        let unusable = || TlsError::NotAKey("the CA's key");
        let key = PrivateKeyDer::from_pem_slice(ca.key.as_bytes()).map_err(|_| unusable())?;
        let key = any_supported_type(&key).map_err(|_| unusable())?;
        let (signer, algorithm) = SUPPORTED_SIGNATURE_ALGORITHMS
            .iter()
            .find_map(|(scheme, algorithm)| Some((key.choose_scheme(&[*scheme])?, *algorithm)))
            .ok_or_else(unusable)?;
        let public_key = inspect_leaf_certificate(&ca.certificate, |it| {
            it.public_key().subject_public_key.data.to_vec()
        })?;
        Ok(Self { signer, algorithm, public_key })
    }
}

impl PublicKeyData for CaSigningKey {
    fn der_bytes(&self) -> &[u8] {
        &self.public_key
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

impl SigningKey for CaSigningKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.signer.sign(message).map_err(|_| rcgen::Error::RemoteKeyError)
    }
}
