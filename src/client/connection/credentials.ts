// What a client proves its identity with: a certificate, or a password.

/** Contents of PEM files. */
export interface ClientCredentials {
  /** The client's certificate. */
  readonly cert: Buffer | string;
  /** The private key of that certificate. */
  readonly key: Buffer | string;
  /** The authority that signs the servers' certificates. */
  readonly ca: Buffer | string;
}

/** For servers with the setting `password-login`. The password is sent only over TLS. */
export interface PasswordCredentials {
  /** The user's name. */
  readonly user: string;
  /** The user's password. With a wrong one, calls reject with "unauthenticated". */
  readonly password: string;
  /** The authority that signs the servers' certificates, as PEM. */
  readonly ca: Buffer | string;
}

export type Credentials = ClientCredentials | PasswordCredentials;

/** A certificate wins, as it does at the server. */
export function hasCertificate(credentials: Credentials): credentials is ClientCredentials {
  return (credentials as Partial<ClientCredentials>).cert !== undefined;
}

/**
 * Credentials, or a function that returns them. The function is called for each new connection and
 * after a refused password, so that renewed ones are used. If it throws, or returns credentials that
 * cannot be used, the client keeps the ones it has.
 */
export type CredentialsSource = Credentials | (() => Credentials);

/** HTTP's Basic scheme, which allows no colon in the name. */
export function authorizationOf(credentials: Credentials | null): string | null {
  if (credentials === null || hasCertificate(credentials)) return null;
  const { user, password } = credentials;
  return `Basic ${Buffer.from(`${user.replaceAll(":", "%3A")}:${password}`).toString("base64")}`;
}

export function isSame(a: Credentials, b: Credentials): boolean {
  const joined = (each: Credentials): string =>
    [each.ca, ...(hasCertificate(each) ? [each.cert, each.key] : [each.user, each.password])]
      .map((part) => Buffer.from(part).toString("base64"))
      .join();
  return joined(a) === joined(b);
}
