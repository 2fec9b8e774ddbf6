// Decides whether a client may do something. The adapter uses Casbin. Without a rule the answer is
// no.

export interface Authorizer {
  allows(subject: string, object: string, action: string): boolean;
  /** Whether the rules give this name to others as a role. */
  isRole?(name: string): boolean;
  /** Whether any rule names this subject. */
  hasRules?(subject: string): boolean;
}
