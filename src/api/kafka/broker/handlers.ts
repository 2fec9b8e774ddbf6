// The APIs that an authenticated client can call. ApiVersions announces these and those of
// session.ts, and no others. Together they are the APIs and versions of Kafka 4.0, because clients
// infer the versions of one API from those of another.

import { ACL_HANDLERS } from "./admin/acls.ts";
import { CLIENT_HANDLERS } from "./admin/clients.ts";
import { CONFIG_HANDLERS } from "./admin/configs.ts";
import { UPDATE_FEATURES } from "./admin/features.ts";
import { PLACEMENT_HANDLERS } from "./admin/placement.ts";
import { QUORUM_HANDLERS } from "./admin/quorum.ts";
import { TOPIC_HANDLERS } from "./admin/topics.ts";
import { USER_HANDLERS } from "./admin/users.ts";
import { GROUP_ADMIN_HANDLERS } from "./groups/administration.ts";
import { CONSUMER_PROTOCOL_HANDLERS } from "./groups/consumer-protocol.ts";
import { FIND_COORDINATOR } from "./groups/coordinator.ts";
import { MEMBERSHIP_HANDLERS } from "./groups/membership.ts";
import { GROUP_OFFSET_HANDLERS } from "./groups/offsets.ts";
import type { ApiHandler } from "./handler.ts";
import { METADATA_HANDLERS } from "./metadata.ts";
import { FETCH_HANDLERS } from "./records/fetch.ts";
import { OFFSET_HANDLERS } from "./records/offsets.ts";
import { PRODUCE_HANDLERS } from "./records/produce.ts";
import { TRANSACTION_ADMIN_HANDLERS } from "./transactions/administration.ts";
import { TRANSACTION_HANDLERS } from "./transactions/producers.ts";

export const HANDLERS: readonly ApiHandler[] = [
  ...PRODUCE_HANDLERS,
  ...FETCH_HANDLERS,
  ...OFFSET_HANDLERS,
  ...METADATA_HANDLERS,
  FIND_COORDINATOR,
  ...MEMBERSHIP_HANDLERS,
  ...CONSUMER_PROTOCOL_HANDLERS,
  ...GROUP_OFFSET_HANDLERS,
  ...GROUP_ADMIN_HANDLERS,
  ...TRANSACTION_HANDLERS,
  ...TRANSACTION_ADMIN_HANDLERS,
  ...TOPIC_HANDLERS,
  ...CONFIG_HANDLERS,
  ...ACL_HANDLERS,
  ...USER_HANDLERS,
  ...PLACEMENT_HANDLERS,
  ...QUORUM_HANDLERS,
  ...CLIENT_HANDLERS,
  UPDATE_FEATURES,
];
