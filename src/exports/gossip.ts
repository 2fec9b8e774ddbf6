// The package entry `cairnlog/gossip`: membership of a cluster over sockets, in the protocol of
// Serf agents.

export {
  GossipKeyring,
  generateGossipKey,
  KeyringError,
} from "../adapters/gossip/gossip-keyring.ts";
export { type CreateMembershipOptions, createMembership } from "../agent/gossip-member.ts";
export type { Notice } from "../base/notice.ts";
export type { Coordinate } from "../gossip/codec/coordinate.ts";
export type { EncryptionStage } from "../gossip-host/gossip-encryption.ts";
export type {
  Member,
  Membership,
  MembershipHandler,
  MembershipOptions,
  MembershipPorts,
} from "../gossip-host/membership-api.ts";
export { openMembership } from "../gossip-host/membership-api.ts";
export type { MembershipErrorCode } from "../gossip-host/membership-error.ts";
export { MembershipError } from "../gossip-host/membership-error.ts";
export type {
  IncomingQuery,
  QueryOptions,
  QueryReply,
  QuerySummary,
  RunningQuery,
  UserEvent,
} from "../gossip-host/membership-messages.ts";
