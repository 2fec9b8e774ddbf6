// Decides whether a client may do something. The adapter uses Casbin. Without a rule the answer is
// no.

export interface Authorizer {
  allows(subject: string, object: string, action: string): boolean;
  /** Whether the rules give this name to others as a role. */
  isRole?(name: string): boolean;
  /** Whether an operator's policy decides. Nothing else can give the action `grant`. */
  readonly isPolicy?: boolean;
  /** The rule that allows a request, with its file and line. */
  ruleFor?(subject: string, object: string, action: string): string | null;
  /** Whether any rule names this subject. */
  hasRules?(subject: string): boolean;
}
