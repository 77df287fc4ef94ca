//! Applies layers to a tree in memory (OCI `layer.md`, "Applying Changesets").
//!
//! Where the specification is silent, this follows `umoci unpack`. Symbolic links in a member's folder are followed
//! within the image, missing folders are made, and a hard link keeps the attributes of its target.

use std::collections::BTreeMap;
use std::mem;

use crate::error::{Flaw, ImageError};
use crate::index::{Action, Attributes, Body, Change, Inode, ROOT};
use crate::{limits, path};

/// For a folder that no layer describes. The time is fixed, so that all caches agree.
const IMPLIED: Attributes = Attributes { mode: 0o755, user: 0, group: 0, modified: 0 };

pub(crate) struct Tree {
    /// Removed nodes stay here, without a name.
    nodes: Vec<Node>,
    /// The number of the current layer.
    layer: usize,
    /// The current layer, for messages.
    place: String,
    files: u64,
    content_bytes: u64,
    /// This includes the links that were followed, so it bounds time as well as memory.
    path_bytes: u64,
}

struct Node {
    body: Body,
    attributes: Attributes,
    layer: usize,
    children: BTreeMap<Box<[u8]>, Child>,
    /// No name below this node is from a lower layer than this. It saves repeated whiteouts a walk.
    lowest_layer: usize,
}

#[derive(Clone, Copy)]
struct Child {
    node: usize,
    /// The last layer that wrote this name or one below it. That layer's whiteouts spare it.
    layer: usize,
}

impl Tree {
    pub(crate) fn new() -> Self {
        let mut tree = Self {
            nodes: Vec::new(),
            layer: 0,
            place: String::new(),
            files: 0,
            content_bytes: 0,
            path_bytes: 0,
        };
        tree.add_node(Body::Folder, IMPLIED);
        tree
    }

    pub(crate) fn start_layer(&mut self, layer: usize, place: String) {
        self.layer = layer;
        self.place = place;
    }

    pub(crate) fn apply(&mut self, change: &Change) -> Result<(), ImageError> {
        let outcome = limits::FILES.add(&mut self.files, 1).and_then(|()| match &change.action {
            Action::Create(body, attributes) => self.create(&change.path, body, *attributes),
            Action::HardLink(target) => self.hard_link(&change.path, target),
            Action::Whiteout(name) => self.whiteout(&change.path, name),
            Action::Opaque => self.make_opaque(&change.path),
        });
        outcome.map_err(|flaw| flaw.at(format!("{} of {}", path::quoted(&change.path), self.place)))
    }

    fn create(&mut self, path: &[u8], body: &Body, attributes: Attributes) -> Result<(), Flaw> {
        limits::CONTENT_BYTES.add(&mut self.content_bytes, body.content_bytes())?;
        if let Body::Link(target) = body {
            self.count_path(target)?;
        }
        if path.is_empty() && *body == Body::Folder {
            self.nodes[ROOT].attributes = attributes;
            return Ok(());
        }
        let (folder, name) = self.make_parents(path)?;
        let node = match self.child(folder, name) {
            // A folder over a folder keeps its children. All else replaces the old file.
            Some(old) if *body == Body::Folder && self.is_folder(old) => {
                self.nodes[old].attributes = attributes;
                old
            }
            _ => self.add_node(body.clone(), attributes),
        };
        self.set_child(folder, name, node)
    }

    fn hard_link(&mut self, path: &[u8], target: &[u8]) -> Result<(), Flaw> {
        let (target_folder, target_name) = path::split(target);
        self.count_path(target_name)?;
        let node = self.find(target_folder)?.and_then(|folder| self.child(folder, target_name));
        let Some(node) = node.filter(|node| !self.is_folder(*node)) else {
            return Err(Flaw::damaged(format!(
                "it is a hard link to {}, which is no file",
                path::quoted(target)
            )));
        };
        let (folder, name) = self.make_parents(path)?;
        self.set_child(folder, name, node)
    }

    fn whiteout(&mut self, folder: &[u8], name: &[u8]) -> Result<(), Flaw> {
        self.count_path(name)?;
        if let Some(folder) = self.find(folder)?
            && let Some(&child) = self.nodes[folder].children.get(name)
        {
            if child.layer == self.layer {
                self.remove_lower_names(child.node);
            } else {
                self.nodes[folder].children.remove(name);
            }
        }
        Ok(())
    }

    fn make_opaque(&mut self, folder: &[u8]) -> Result<(), Flaw> {
        if let Some(folder) = self.find(folder)? {
            self.remove_lower_names(folder);
        }
        Ok(())
    }

    fn remove_lower_names(&mut self, folder: usize) {
        let mut pending = vec![folder];
        while let Some(number) = pending.pop() {
            let node = &mut self.nodes[number];
            if node.lowest_layer < self.layer {
                node.lowest_layer = self.layer;
                node.children.retain(|_, child| child.layer == self.layer);
                pending.extend(node.children.values().map(|child| child.node));
            }
        }
    }

    /// The same path without symbolic links. It need not exist.
    fn resolve(&mut self, path: &[u8]) -> Result<Vec<u8>, Flaw> {
        self.count_path(path)?;
        let mut pending: Vec<_> = path::names(path).rev().collect();
        let mut walked: Vec<(&[u8], Option<usize>)> = Vec::new();
        let mut links = 0;
        while let Some(name) = pending.pop() {
            if name == b".." {
                walked.pop();
                continue;
            }
            let folder = walked.last().map_or(Some(ROOT), |(_, node)| *node);
            let node = folder.and_then(|folder| self.child(folder, name));
            let Some(Body::Link(target)) = node.map(|node| &self.nodes[node].body) else {
                walked.push((name, node));
                continue;
            };
            limits::LINKS.add(&mut links, 1)?;
            limits::ALL_PATH_BYTES.add(&mut self.path_bytes, target.len() as u64)?;
            if target.starts_with(b"/") {
                walked.clear();
            }
            pending.extend(path::names(target).rev());
        }
        let names: Vec<_> = walked.into_iter().map(|(name, _)| name).collect();
        Ok(names.join(&b'/'))
    }

    fn find(&mut self, path: &[u8]) -> Result<Option<usize>, Flaw> {
        let resolved = self.resolve(path)?;
        Ok(path::names(&resolved).try_fold(ROOT, |folder, name| self.child(folder, name)))
    }

    /// Returns the path's folder and its last name.
    fn make_parents<'a>(&mut self, path: &'a [u8]) -> Result<(usize, &'a [u8]), Flaw> {
        if path.is_empty() {
            return Err(Flaw::damaged("the root is no folder"));
        }
        let (parents, last_name) = path::split(path);
        let parents = self.resolve(parents)?;
        self.count_path(last_name)?;
        limits::PATH_BYTES.check((parents.len() + 1 + last_name.len()) as u64)?;
        let mut folder = ROOT;
        for name in path::names(&parents) {
            let node = match self.child(folder, name) {
                Some(node) if self.is_folder(node) => node,
                Some(_) => return Err(Flaw::damaged(format!("{} is no folder", path::quoted(name)))),
                None => {
                    limits::FILES.add(&mut self.files, 1)?;
                    self.add_node(Body::Folder, IMPLIED)
                }
            };
            self.set_child(folder, name, node)?;
            folder = node;
        }
        Ok((folder, last_name))
    }

    fn count_path(&mut self, path: &[u8]) -> Result<(), Flaw> {
        limits::ALL_PATH_BYTES.add(&mut self.path_bytes, path.len() as u64)
    }

    fn is_folder(&self, node: usize) -> bool {
        self.nodes[node].body == Body::Folder
    }

    fn child(&self, folder: usize, name: &[u8]) -> Option<usize> {
        self.nodes[folder].children.get(name).map(|child| child.node)
    }

    fn set_child(&mut self, folder: usize, name: &[u8], node: usize) -> Result<(), Flaw> {
        assert!(self.is_folder(folder), "only folders have children");
        limits::NAME_BYTES.check(name.len() as u64)?;
        self.nodes[folder].children.insert(name.into(), Child { node, layer: self.layer });
        Ok(())
    }

    fn add_node(&mut self, body: Body, attributes: Attributes) -> usize {
        let layer = self.layer;
        self.nodes.push(Node { body, attributes, layer, children: BTreeMap::new(), lowest_layer: layer });
        self.nodes.len() - 1
    }

    /// The nodes that still have a name, with the root first.
    pub(crate) fn into_inodes(mut self) -> Vec<Inode> {
        let mut numbers: Vec<Option<usize>> = vec![None; self.nodes.len()];
        let mut inodes = vec![self.nodes[ROOT].to_inode()];
        let mut pending = vec![(ROOT, ROOT, Vec::new())];
        while let Some((folder_node, folder_number, folder_path)) = pending.pop() {
            for (name, child) in mem::take(&mut self.nodes[folder_node].children) {
                let node = &self.nodes[child.node];
                if node.body == Body::Device {
                    continue;
                }
                let path = path::join(&folder_path, &name);
                let number = *numbers[child.node].get_or_insert(inodes.len());
                if let Some(known) = inodes.get_mut(number) {
                    assert!(node.body != Body::Folder, "a folder has only one name");
                    known.links += 1;
                    known.first_name.get_or_insert(path);
                } else {
                    inodes.push(node.to_inode());
                    if node.body == Body::Folder {
                        pending.push((child.node, number, path));
                    }
                }
                inodes[folder_number].children.push((name, number));
            }
        }
        inodes
    }
}

impl Node {
    fn to_inode(&self) -> Inode {
        Inode {
            body: self.body.clone(),
            attributes: self.attributes,
            layer: self.layer,
            links: 1,
            first_name: None,
            children: Vec::new(),
        }
    }
}
