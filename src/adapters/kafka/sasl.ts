// The server's side of SASL PLAIN (RFC 4616) and SCRAM (RFC 5802). An unknown user gets a made-up
// credential, and so fails at the same step as a wrong password.

import { createHash, createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import type { Passwords, SaslExchange, SaslStep } from "../../kafka/broker/passwords.ts";
import {
  type Credential,
  deriveCredential,
  ITERATIONS,
  SALT_BYTES,
  SCRAM,
  SCRAM_MECHANISMS,
  type ScramMechanism,
  type Users,
} from "./users.ts";

const CLIENT_FIRST = /^([ny],(?:a=([^,]+))?,)(n=([^,]+),r=([^,]+)(?:,.*)?)$/;
const CLIENT_FINAL = /^(c=([^,]+),r=([^,]+)(?:,[^p,][^,]*)*),p=([^,]+)$/;
const MALFORMED: SaslStep = { kind: "refused", user: null, why: "a malformed SASL message" };
const HASHES_WAITING_MAX = 1024;

export class Sasl implements Passwords {
  readonly mechanisms: readonly string[] = ["PLAIN", ...SCRAM_MECHANISMS];
  readonly #users: () => Users;
  readonly #secret = randomBytes(32);
  /** Passwords are hashed one at a time, because fsyncs need the same thread pool. */
  #hashing: Promise<unknown> = Promise.resolve();
  #hashesWaiting = 0;

  constructor(users: () => Users) {
    this.#users = users;
  }

  begin(mechanism: string): SaslExchange {
    if (mechanism === "PLAIN") return (token) => this.#plain(Buffer.from(token).toString());
    let steps: Generator<SaslStep, SaslStep, string> | undefined;
    return (token) => {
      const message = Buffer.from(token).toString();
      steps ??= this.#scram(mechanism as ScramMechanism, message);
      return Promise.resolve(steps.next(message).value);
    };
  }

  async #plain(message: string): Promise<SaslStep> {
    const [actsAs, user, password, ...rest] = message.split("\0");
    if (!user || !password || rest.length > 0 || (actsAs !== "" && actsAs !== user))
      return MALFORMED;
    if (this.#hashesWaiting >= HASHES_WAITING_MAX)
      return { kind: "refused", user: null, why: "too many passwords wait for their check" };
    const mechanism = "SCRAM-SHA-256";
    const { salt, iterations } = this.#credentialOf(user, mechanism);
    const derived = this.#hashing.then(() =>
      deriveCredential(mechanism, password, salt, iterations),
    );
    const done = (): number => this.#hashesWaiting--;
    this.#hashesWaiting++;
    this.#hashing = derived.then(done, done);
    return this.#verdict(user, mechanism, (await derived).storedKey, "");
  }

  *#scram(mechanism: ScramMechanism, first: string): Generator<SaslStep, SaslStep, string> {
    const [, header = "", actsAs, bare, name, clientNonce] = CLIENT_FIRST.exec(first) ?? [];
    if (name === undefined || (actsAs ?? name) !== name) return MALFORMED;
    const user = name.replaceAll("=2C", ",").replaceAll("=3D", "=");
    const { salt, iterations, storedKey, serverKey } = this.#credentialOf(user, mechanism);
    const nonce = clientNonce + randomBytes(18).toString("hex");
    const challenge = `r=${nonce},s=${salt.toString("base64")},i=${iterations}`;

    const final = yield { kind: "challenge", token: Buffer.from(challenge) };
    const [, signed, binding, echoed = "", proof = ""] = CLIENT_FINAL.exec(final) ?? [];
    // librdkafka before 2.6.1 repeats its own nonce in front.
    if (!echoed.endsWith(nonce) || binding !== Buffer.from(header).toString("base64"))
      return MALFORMED;
    const { hash } = SCRAM[mechanism];
    const sign = (key: Buffer): Buffer =>
      createHmac(hash, key).update(`${bare},${challenge},${signed}`).digest();
    const signature = sign(storedKey);
    const clientKey = Buffer.from(proof, "base64").map((byte, at) => byte ^ (signature[at] ?? 0));
    const proven = createHash(hash).update(clientKey).digest();
    return this.#verdict(user, mechanism, proven, `v=${sign(serverKey).toString("base64")}`);
  }

  #verdict(user: string, mechanism: ScramMechanism, proven: Buffer, token: string): SaslStep {
    const isRevoked = (): boolean =>
      !timingSafeEqual(proven, this.#credentialOf(user, mechanism).storedKey);
    if (!isRevoked())
      return { kind: "accepted", token: Buffer.from(token), login: { user, isRevoked } };
    // An unknown name is not logged: it may be a password in the wrong field.
    if (!this.#users().has(user)) return { kind: "refused", user: null, why: "unknown user" };
    return { kind: "refused", user, why: "wrong password" };
  }

  #credentialOf(user: string, mechanism: ScramMechanism): Credential {
    const known = this.#users().get(user)?.[mechanism];
    if (known !== undefined) return known;
    const { hash, keyBytes } = SCRAM[mechanism];
    const salt = createHmac(hash, this.#secret).update(user).digest().subarray(0, SALT_BYTES);
    const key = randomBytes(keyBytes);
    return { iterations: ITERATIONS, salt, storedKey: key, serverKey: key };
  }
}
