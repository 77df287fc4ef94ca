//! Recognises a harness for Antithesis by the files of its images, and adds the keys that run it.

use std::path::Path;

use run::spec::ServiceSpec;
use toml::de::DeTable;

use super::Importer;
use super::images::Images;
use crate::scenario::tree::{ensure_section, offer, section, sections, text, volume_paths};

/// An image with one of these was built for Antithesis.
const MARKS: [&str; 2] = ["/opt/antithesis", "/usr/lib/libvoidstar.so"];
const SETUP_WITHIN: &str = "5min";

impl Importer<'_> {
    pub(super) fn add_harness(&mut self, root: &mut DeTable<'_>, images: &Images) {
        let has_own_load =
            section(root, "test").is_some_and(|test| test.contains_key("run") || test.contains_key("folder"));
        let services = sections(root, "service");
        let count = services.len();
        let mut is_harness = false;
        let mut has_templates = false;
        let mut spared = Vec::new();
        for (name, service) in services {
            let Some(image) = text(service, "digest").and_then(|digest| images.get(digest)) else { continue };
            let span = service["image"].span();
            is_harness |= MARKS.iter().any(|path| image.entry(path.as_ref()).is_some());
            let folder = Path::new(ServiceSpec::TEMPLATES);
            let is_near = |path: &&Path| path.starts_with(folder) || folder.parent() == Some(path);
            let has_folder = !image.list(folder).is_empty() || volume_paths(service).iter().any(is_near);
            offer(service, "templates", has_folder && !has_own_load, &span);
            if service["templates"].get_ref().as_bool() == Some(true) {
                has_templates = true;
                // Antithesis has no disk faults and kills nothing by default, so its commands trust their own machine.
                spared.extend((!service.contains_key("spared")).then_some(name));
                offer(service, "spared", "machine", &span);
            }
        }
        if has_templates {
            ensure_section(root, "test", &(0..0));
        }
        if is_harness {
            offer(root, "setup-within", SETUP_WITHIN, &(0..0));
        }
        // One client beside the servers is the usual case. Otherwise a server is probably among them.
        if spared.len() > 1 || spared.len() == 1 && count == 1 {
            let what = format!(
                "test commands run on {}, so faults strike only the network there",
                spared.join(", ")
            );
            self.warnings.push((what, "to crash such a service too, add --set service.NAME.spared=false"));
        }
    }
}
