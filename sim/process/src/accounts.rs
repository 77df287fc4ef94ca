//! Finds a container's user in its passwd(5) and group(5). The rules are those for `User` in the OCI's `config.md`.

use std::collections::BTreeSet;

use crate::command::StartError;
use crate::credentials::{Credentials, ROOT_ID};

pub(crate) struct Account {
    pub(crate) credentials: Credentials,
    pub(crate) home: String,
}

/// The texts of the two files.
pub(crate) struct Accounts {
    pub(crate) passwd: String,
    pub(crate) group: String,
}

struct User<'a> {
    name: &'a str,
    id: u32,
    group: u32,
    home: &'a str,
}

struct Group<'a> {
    name: &'a str,
    id: u32,
    members: &'a str,
}

impl Accounts {
    fn users(&self) -> impl Iterator<Item = User<'_>> {
        self.passwd.lines().filter_map(|line| match Vec::from_iter(line.split(':'))[..] {
            [name, _, id, group, _, home, ..] => {
                Some(User { name, id: id.parse().ok()?, group: group.parse().ok()?, home })
            }
            _ => None,
        })
    }

    fn groups(&self) -> impl Iterator<Item = Group<'_>> {
        self.group.lines().filter_map(|line| match Vec::from_iter(line.split(':'))[..] {
            [name, _, id, members] => Some(Group { name, id: id.parse().ok()?, members }),
            _ => None,
        })
    }

    /// A number needs no entry.
    fn user<'a>(&'a self, name: &'a str) -> Result<User<'a>, StartError> {
        let id = if name.is_empty() { Some(ROOT_ID) } else { name.parse().ok() };
        let listed = self.users().find(|user| user.name == name || Some(user.id) == id);
        let unlisted = id.map(|id| User { name, id, group: ROOT_ID, home: "/" });
        listed.or(unlisted).ok_or_else(|| StartError::NoUser(name.to_owned()))
    }

    fn group_id(&self, name: &str) -> Result<u32, StartError> {
        let listed = self.groups().find(|group| group.name == name).map(|group| group.id);
        name.parse().ok().or(listed).ok_or_else(|| StartError::NoGroup(name.to_owned()))
    }

    /// `wanted` is `USER` or `USER:GROUP`. An empty user is root.
    pub(crate) fn find(&self, wanted: &str, more_groups: &[String]) -> Result<Account, StartError> {
        let (user, given_group) = wanted.split_once(':').unwrap_or((wanted, ""));
        let user = self.user(user)?;
        let group = if given_group.is_empty() { user.group } else { self.group_id(given_group)? };
        let mut groups = BTreeSet::from([group]);
        // A given group replaces all those of the user.
        if given_group.is_empty() && !user.name.is_empty() {
            let own =
                self.groups().filter(|group| group.members.split(',').any(|member| member == user.name));
            groups.extend(own.map(|group| group.id));
        }
        for name in more_groups {
            groups.insert(self.group_id(name)?);
        }
        let credentials = Credentials::in_container(user.id, group, groups.into_iter().collect());
        Ok(Account { credentials, home: user.home.to_owned() })
    }
}
