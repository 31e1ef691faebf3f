//! `spec.backup` as written.

use crate::manifest::authority::CaBundle;
use crate::manifest::scalar::{BucketName, Endpoint, ObjectPrefix, Period, Recipient, Region, StorePath};
use crate::yaml::object::object;
use crate::yaml::read::{Bounded, Bounds, Written};

object! {
    /// Backups of etcd outside the masters: a healthy follower takes each, and restores it on a spare path before it
    /// counts.
    Backup, "'backup'" {
        /// Time between two backups, 15min to 168h: so much may be lost when every master is.
        "every" every: Period = default("1h"),
        /// The number of backups that are kept.
        "keep" keep: KeepBackups = default("the defaults of its fields"),
        /// The store that they are written to.
        "to" to: BackupTarget = required("a backup on the masters' own disks is lost with them"),
        /// The public keys of whoever may read them, beside this cluster's own: ssh-ed25519, or one of age-keygen(1).
        "recipients" recipients: Vec<Written<Recipient>> =
            required("when every master is gone, only the key of a recipient opens a backup"),
    }
}

object! {
    /// The number of backups that are kept; the newest proven one always is.
    KeepBackups, "'keep'" {
        /// The newest of each of so many hours that have one, 1 to 1000.
        "hourly" hourly: Bounded<KeepBounds> = default("24"),
        /// The newest of each of so many days that have one.
        "daily" daily: Bounded<KeepBounds> = default("14"),
        /// The newest of each of so many months that have one.
        "monthly" monthly: Bounded<KeepBounds> = default("6"),
    }
}

object! {
    /// The store that backups are written to: one of the two.
    BackupTarget, "'to'" {
        /// A directory below /mnt, /media or /srv on which another file system is mounted, the same on each master.
        "directory" directory: StorePath = default("another kind of store"),
        /// A bucket of an object store that speaks S3.
        "s3" s3: Bucket = default("another kind of store"),
    }
}

object! {
    /// A bucket of an object store that speaks S3. The key to it never stands in a manifest: it is dropped as
    /// 's3.credentials', or passed as the system credential 'quorate.s3'.
    Bucket, "'s3'" {
        /// The server.
        "endpoint" endpoint: Endpoint = required("it says which server has the bucket"),
        /// The bucket; it has to exist.
        "bucket" bucket: BucketName = required("a server can have many buckets"),
        /// The beginning of the names of all objects, where the bucket serves others as well.
        "prefix" prefix: ObjectPrefix = default("none"),
        /// The region that requests are signed for.
        "region" region: Region = default("us-east-1"),
        /// Put the bucket's name before the host of the endpoint, and not into the path.
        "virtualHost" virtual_host: bool = default("false"),
        /// The certificate of the CA that vouches for the server, PEM.
        "ca" ca: CaBundle = default("the public CAs of the image, /etc/ssl/certs/ca-certificates.crt"),
    }
}

/// Bounds of `backup.keep`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeepBounds;

impl Bounds for KeepBounds {
    const BOUNDS: (u64, u64) = (1, 1_000);
    const WHAT: &'static str = "a number of backups";
}
