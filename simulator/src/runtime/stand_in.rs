//! Defines what a container runs if the simulator does not implement the container's image. Such a substitute is chosen
//! by the image's repository name, so it applies to every tag and digest.

use super::Images;

pub enum UnsimulatedImageBehavior {
    Idles,
    /// The container runs a replacement program, for example to act as an init container. The program can leave files
    /// in `emptyDir` volumes for the pod's later containers. It cannot mount persistent volumes.
    Prepares(Box<dyn Images>),
}

pub(super) fn image_repository(image: &str) -> &str {
    let name = image.split('@').next().unwrap_or(image);
    name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(name, _)| name)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_registry_port_is_not_a_tag() {
        for image in ["example.org:5000/a", "example.org:5000/a:1", "example.org:5000/a:1@sha256:0"]
        {
            assert_eq!(super::image_repository(image), "example.org:5000/a");
        }
    }
}
