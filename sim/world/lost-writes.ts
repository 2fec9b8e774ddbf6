// Decides which operations a simulated disk acknowledges without doing them.

/**
 * "phantom": a write never reaches the medium. "misdirected": it lands elsewhere. "names": after a
 * sync of the directory some names are not durable.
 */
export type LostWrite = "phantom" | "misdirected" | "names";

/** Asked before an operation is lost. If it returns true, the operation is lost. */
export type MayLose = (how: LostWrite) => boolean;

export class LostWrites {
  #armed: { readonly how: LostWrite; left: number }[] = [];
  #hasStruck = false;
  /** Whether the run allows a loss. By itself a disk loses nothing. */
  mayLose: MayLose = () => false;

  /** Something was lost in this run; nodes may notice it much later. */
  get hasStruck(): boolean {
    return this.#hasStruck;
  }

  /** The nth such operation from now on is lost, if the run allows it. */
  arm(how: LostWrite, nth: number): void {
    this.#armed.push({ how, left: nth });
  }

  /** No more operations are lost. */
  disarm(): void {
    this.#armed = [];
  }

  /** Called before such an operation takes effect. True if it is lost. */
  strike(how: LostWrite): boolean {
    if (this.#armed.length === 0) return false;
    const struck = this.#armed.find((armed) => armed.how === how && --armed.left === 0);
    if (struck === undefined) return false;
    this.#armed = this.#armed.filter((armed) => armed !== struck);
    return this.strikeNow(how);
  }

  /** Loses an operation that no plan has armed, if the run allows it. True if it is lost. */
  strikeNow(how: LostWrite): boolean {
    const isLost = this.mayLose(how);
    this.#hasStruck ||= isLost;
    return isLost;
  }
}
