// Encryption of gossip with keys that all members share. src/adapters/gossip/gossip-keyring.ts
// implements it; the message format is in src/api/gossip-host/gossip-encryption.ts.

import type { FrozenBytes } from "../base/encoding/bytes.ts";

export interface GossipCipher {
  /** Encrypts `plain` with the primary key and authenticates `context`. */
  seal(plain: Uint8Array, context: Uint8Array): FrozenBytes;
  /** Decrypts with any of the keys; null when none fits. `sealed` may be any bytes. */
  open(sealed: Uint8Array, context: Uint8Array): FrozenBytes | null;
}
