//! `spec.backup` as written.

use crate::manifest::authority::CaBundle;
use crate::manifest::scalar::{BucketName, Endpoint, ObjectPrefix, Period, Recipient, Region, StorePath};
use crate::yaml::object::object;
use crate::yaml::read::{Bounded, Bounds, Written};

object! {
    /// Backups of etcd. They are always on, and each is restored on a spare path before it counts.
    Backup, "'backup'" {
        /// The backup interval, 15min to 168h. A restore can lose that much data.
        "every" every: Period = default("1h"),
        /// The number of periods that keep their newest backup. Periods without a backup do not count.
        "keep" keep: KeepBackups = default("the defaults of its fields"),
        /// The backup store.
        "to" to: BackupTarget = default("up to a tenth of each server's /var"),
        /// The ssh-ed25519 or age public keys that can open a backup.
        "recipients" recipients: Vec<Written<Recipient>> = default("the signers' Ed25519 keys"),
    }
}

object! {
    /// The number of backups that are kept; the newest proven one always is.
    KeepBackups, "'keep'" {
        /// The number of hourly backups.
        "hourly" hourly: Bounded<KeepBounds> = default("24"),
        /// The number of daily backups.
        "daily" daily: Bounded<KeepBounds> = default("14"),
        /// The number of monthly backups.
        "monthly" monthly: Bounded<KeepBounds> = default("6"),
    }
}

object! {
    /// The store that backups are written to: one of the two.
    BackupTarget, "'to'" {
        /// A mount point below /mnt, /media or /srv, with the same file system on each master.
        "directory" directory: StorePath = default("another kind of store"),
        /// An S3-compatible object store.
        "s3" s3: Bucket = default("another kind of store"),
    }
}

object! {
    /// A bucket of an object store that speaks S3. The key to it never stands in a manifest: it is dropped as
    /// 's3.credentials', or passed as the system credential 'quorate.s3'.
    Bucket, "'s3'" {
        /// The server.
        "endpoint" endpoint: Endpoint = required("it says which server has the bucket"),
        /// An existing bucket.
        "bucket" bucket: BucketName = required("a server can have many buckets"),
        /// A prefix for all object names.
        "prefix" prefix: ObjectPrefix = default("none"),
        /// The region that requests are signed for.
        "region" region: Region = default("us-east-1"),
        /// Uses virtual-hosted URLs instead of path-style ones.
        "virtualHost" virtual_host: bool = default("false"),
        /// The server's CA certificate, in PEM.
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
