//! Reads a user's file for kubeadm. Each field is used, or gets a refusal or a note with its line.

mod rules;

use super::settings::{CLUSTER, INIT, JOIN, KUBELET, PROXY, Settings, UPGRADE};
use super::{Error, Result, documents, older};
use crate::manifest::Manifest;
use crate::yaml::{self, Node};
use quorate_base::sanitize;
use serde_json::Value;

const KINDS: [&str; 6] = [CLUSTER, INIT, JOIN, UPGRADE, KUBELET, PROXY];

/// The effect of a remark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// The field is not used, and the command goes on.
    Note,
    /// kubeadm rejects the field.
    Invalid,
    /// The field contradicts the manifest or would break a master.
    Refused,
}

/// One thing to say about the file.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Remark {
    /// Its line, if it has one.
    pub line: Option<usize>,
    /// Its effect.
    pub weight: Weight,
    /// The field, the cause and the remedy.
    pub text: String,
}

/// A file that has been read.
#[derive(Debug)]
pub struct Input {
    text: String,
    outline: Vec<Node>,
    /// The documents, without the fields that have remarks.
    pub settings: Settings,
    /// The remarks.
    pub remarks: Vec<Remark>,
}

impl Input {
    /// Reads `text`, and compares it with the manifest and the settings `generated` from that.
    ///
    /// # Errors
    /// It is no YAML, or has no document.
    pub fn read(text: &str, manifest: &Manifest, generated: &Settings) -> Result<Self> {
        let all = documents(text)?;
        if all.is_empty() {
            return Err(Error::Refused("it has no YAML document; write kubeadm's settings into it".into()));
        }
        let mut input =
            Self { text: text.into(), outline: yaml::outline(text), settings: Settings::default(), remarks: vec![] };
        for document in all {
            unpack(document)?.into_iter().for_each(|document| input.add(document));
        }
        older::convert(&mut input.settings);
        rules::check(&mut input, manifest, generated);
        Ok(input)
    }

    fn add(&mut self, mut document: Value) {
        drop_nulls(&mut document);
        let kind = document["kind"].as_str().unwrap_or_default().to_owned();
        let is_kubeadms = kind != KUBELET && kind != PROXY;
        if kind == "ResetConfiguration" {
            self.remark(Weight::Note, &kind, "kind", "is not used: quorate never runs 'kubeadm reset'");
        } else if !KINDS.contains(&kind.as_str()) {
            self.remark(Weight::Refused, &kind, "kind", &format!("is unknown; use {}", KINDS.join(", ")));
        } else if is_kubeadms && !older::VERSIONS.iter().any(|version| document["apiVersion"] == *version) {
            self.remark(Weight::Refused, &kind, "apiVersion", &format!("has to be {}", older::VERSIONS.join(" or ")));
        } else if self.settings.0.insert(kind.clone(), document).is_some() {
            self.remark(Weight::Refused, &kind, "kind", "appears twice; merge the two documents");
        }
    }

    /// Records a remark on the field at `path`, whose parts are keys, positions or the names of list items.
    pub fn remark(&mut self, weight: Weight, kind: &str, path: &str, what: &str) {
        let text = sanitize::sentence(&format!("'{}' of {kind} {what}", path.replace('/', ".")));
        self.remarks.push(Remark { line: self.line(kind, path), weight, text });
    }

    /// Records the unknown fields in what kubeadm has `said`, and removes them. Returns whether it found any.
    pub fn drop_unknown(&mut self, said: &str) -> bool {
        let before = self.remarks.len();
        for report in said.split("Kind:\"").skip(1) {
            let named = report.split('"').next().unwrap_or_default();
            for field in report.split("unknown field \"").skip(1).filter_map(|rest| rest.split('"').next()) {
                let path = field.replace(['.', '['], "/").replace(']', "");
                // A join inherits fields of the InitConfiguration.
                if let Some(kind) = [named, INIT].into_iter().find(|kind| self.take(kind, &path).is_some()) {
                    let what = format!("is rejected by kubeadm (unknown field \"{field}\"); correct or remove it");
                    self.remark(Weight::Invalid, kind, &path, &what);
                }
            }
        }
        self.remarks.len() > before
    }

    /// Returns the heaviest remark's weight.
    pub fn weight(&self) -> Weight {
        self.remarks.iter().map(|remark| remark.weight).max().unwrap_or(Weight::Note)
    }

    fn get(&self, kind: &str, path: &str) -> Option<&Value> {
        path.split('/').try_fold(self.settings.0.get(kind)?, |value, part| match value {
            Value::Array(items) => items.get(position(items, part)?),
            other => other.get(part),
        })
    }

    /// Removes a field, and returns its value.
    fn take(&mut self, kind: &str, path: &str) -> Option<Value> {
        let (parent, last) =
            format!("/{path}").rsplit_once('/').map(|(one, other)| (one.to_owned(), other.to_owned()))?;
        match self.settings.0.get_mut(kind)?.pointer_mut(&parent)? {
            Value::Object(fields) => fields.remove(&last),
            Value::Array(items) => position(items, &last).map(|at| items.remove(at)),
            _ => None,
        }
    }

    /// Returns the line of the field, or of the nearest one that contains it.
    fn line(&self, kind: &str, path: &str) -> Option<usize> {
        let mut node = self.outline.iter().rfind(|document| has(document, "kind", kind))?;
        let mut start = node.place.start;
        for part in path.split('/') {
            let Some((key, value)) = child(node, part) else { break };
            (start, node) = (key.place.start, value);
        }
        Some(self.text.get(..start)?.matches('\n').count() + 1)
    }
}

/// Returns the settings inside kubeadm's ConfigMaps, as `kubectl get` prints them. Any other document stays as it is.
fn unpack(document: Value) -> Result<Vec<Value>> {
    let stored = [CLUSTER, "kubelet"].into_iter().find_map(|key| document["data"][key].as_str());
    match (document["kind"].as_str(), stored, document["items"].as_array()) {
        (Some("ConfigMap"), Some(text), _) if !text.trim().is_empty() => documents(text)
            .map_err(|error| Error::Refused(format!("counted from the start of the ConfigMap's data, {error}"))),
        (Some("List"), _, Some(items)) if !items.is_empty() => {
            Ok(items.iter().cloned().map(unpack).collect::<Result<Vec<_>>>()?.concat())
        }
        _ => Ok(vec![document]),
    }
}

fn position(items: &[Value], part: &str) -> Option<usize> {
    items.iter().rposition(|item| item["name"] == part).or(part.parse().ok().filter(|at| *at < items.len()))
}

fn is_text(node: &Node, text: &str) -> bool {
    matches!(&node.value, yaml::Value::Text(found) if found == text)
}

fn has(node: &Node, key: &str, text: &str) -> bool {
    child(node, key).is_some_and(|(_, value)| is_text(value, text))
}

/// Returns the key and the value of one part of a path.
fn child<'a>(node: &'a Node, part: &str) -> Option<(&'a Node, &'a Node)> {
    match &node.value {
        yaml::Value::Mapping(entries) => entries.iter().find(|(key, _)| is_text(key, part)).map(|it| (&it.0, &it.1)),
        yaml::Value::Sequence(items) => {
            let named = items.iter().rfind(|item| has(item, "name", part));
            named.or_else(|| items.get(part.parse::<usize>().ok()?)).map(|item| (item, item))
        }
        _ => None,
    }
}

/// Removes the keys without a value, which kubeadm treats as absent.
fn drop_nulls(value: &mut Value) {
    if let Value::Object(fields) = value {
        fields.retain(|_, value| !value.is_null());
        fields.values_mut().for_each(drop_nulls);
    }
}

#[cfg(test)]
mod tests;
