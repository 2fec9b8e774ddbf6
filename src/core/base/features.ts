// Feature levels. A level names the formats that every member of a cluster can read. The leader
// raises it by an entry once all members support it, and it never goes down. Level 0 is what the
// builds 0.1a and 0.1b read; docs/reference/versions.md#earlier-builds names the builds and their formats.

/** Kafka's batches, null values, classic groups and users. */
export const KAFKA_LEVEL = 1;
/** Old segments move from the log to the archive. */
export const ARCHIVE_LEVEL = 2;
/** Settings of the cluster, expiry by entries of the leader, and large batches. */
export const AGEING_LEVEL = 3;
/** Users and access rules in the log. */
export const ACCESS_LEVEL = 4;
/** Packs in archive files. */
export const PACKS_LEVEL = 5;

/** An existing cluster rises further only by `cairn upgrade finish`. */
export const AUTOMATIC_LEVEL_MAX: number = AGEING_LEVEL;
/** The highest level that this release supports. */
export const FEATURE_LEVEL_MAX: number = PACKS_LEVEL;
/** The level that a member accepts unless its operator holds it back. */
export const FEATURE_LEVEL_DEFAULT: number = PACKS_LEVEL;
