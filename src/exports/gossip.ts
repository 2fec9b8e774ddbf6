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
export type { EncryptionStage } from "../service/gossip/gossip-encryption.ts";
export type {
  Member,
  Membership,
  MembershipHandler,
  MembershipOptions,
  MembershipPorts,
} from "../service/gossip/membership-api.ts";
export { openMembership } from "../service/gossip/membership-api.ts";
export type { MembershipErrorCode } from "../service/gossip/membership-error.ts";
export { MembershipError } from "../service/gossip/membership-error.ts";
export type {
  IncomingQuery,
  QueryOptions,
  QueryReply,
  QuerySummary,
  RunningQuery,
  UserEvent,
} from "../service/gossip/membership-messages.ts";
