//! What runs in place of images that the simulation does not have.
//!
//! Always holds: an image is told by its repository, whatever its tag or digest.

use super::Images;

/// What containers of an image do.
pub enum StandIn {
    /// Nothing, until they are told to stop.
    Idles,
    /// What this starts. It sees no persistent volume, and leaves files for the containers after it.
    Prepares(Box<dyn Images>),
}

/// `busybox` of `busybox:1.35`.
pub(super) fn repository(image: &str) -> &str {
    let name = image.split('@').next().unwrap_or(image);
    name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(name, _)| name)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_port_is_no_tag() {
        for image in ["example.org:5000/a", "example.org:5000/a:1", "example.org:5000/a:1@sha256:0"]
        {
            assert_eq!(super::repository(image), "example.org:5000/a");
        }
    }
}
