// The package entry `cairnlog/gossip`: membership of a cluster over sockets, in the protocol of
// Serf agents.

export {
  GossipKeyring,
  generateGossipKey,
  KeyringError,
} from "../adapters/gossip/gossip-keyring.ts";
export { type CreateMembershipOptions, createMembership } from "../agent/gossip-member.ts";
export type { EncryptionStage } from "../api/gossip-host/gossip-encryption.ts";
export type {
  GossipMembership as Membership,
  MembershipHandler,
  MembershipOptions,
  MembershipPorts,
  SerfMember as Member,
} from "../api/gossip-host/membership-api.ts";
export { openMembership } from "../api/gossip-host/membership-api.ts";
export type { MembershipErrorCode } from "../api/gossip-host/membership-error.ts";
export { MembershipError } from "../api/gossip-host/membership-error.ts";
export type {
  IncomingQuery,
  QueryOptions,
  QueryReply,
  QuerySummary,
  RunningQuery,
  UserEvent,
} from "../api/gossip-host/membership-messages.ts";
export type { Notice } from "../core/base/notice.ts";
export type { Coordinate } from "../core/gossip/codec/coordinate.ts";
