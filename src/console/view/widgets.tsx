// The parts that all screens of the console use: tables, forms, links and errors.

import type { ComponentChildren, VNode } from "preact";
import { useRef, useState } from "preact/hooks";

import { linkTo, linkToRecord, type Screen } from "./links.ts";
import type { RecordPlace } from "./model.ts";
import { Text } from "./text.tsx";

export function Problem({ text }: { text: string }): VNode | null {
  return text === "" ? null : (
    <p role="alert">
      <Text text={text} hasLines />
    </p>
  );
}

export function Link({ to, name }: { to: Screen; name: string }): VNode {
  return (
    <a class="wrap" href={linkTo(to, name)}>
      <Text text={name} />
    </a>
  );
}

/** A text in a table that may be long. */
export function Name({ text }: { text: string }): VNode {
  return (
    <span class="wrap">
      <Text text={text} />
    </span>
  );
}

/** An offset has no separators, so that it can be copied into a command. */
export function Offset({ topic, partition, offset }: RecordPlace & { topic: string }): VNode {
  return <a href={linkToRecord(topic, { partition, offset })}>{offset}</a>;
}

interface SearchProps {
  readonly label: string;
  readonly text: string;
  onSearch(text: string): void;
}

export function Search({ label, text, onSearch }: SearchProps): VNode {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={text}
      onInput={(event) => onSearch(event.currentTarget.value)}
    />
  );
}

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

export function Size({ bytes }: { bytes: number | null }): string | null {
  if (bytes === null) return null;
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log2(bytes || 1) / 10));
  const amount = bytes / 1024 ** power;
  const text = amount.toLocaleString(undefined, { maximumFractionDigits: amount < 10 ? 1 : 0 });
  return `${text}\u00a0${UNITS[power]}`;
}

function isAmount(cell: ComponentChildren): boolean {
  const type = (cell as VNode | null)?.type;
  return typeof cell === "number" || type === Size || type === Offset;
}

interface TableProps<Row> {
  /** Undefined while they load. */
  readonly rows: readonly Row[] | undefined;
  readonly total?: number | undefined;
  readonly columns: Readonly<Record<string, (row: Row, nth: number) => ComponentChildren>>;
}

export function Table<Row>({ rows, total = 0, columns }: TableProps<Row>): VNode {
  if (rows === undefined) return <p class="dim loading">Loading…</p>;
  if (rows.length === 0) return <p class="dim">None.</p>;
  const cells = rows.map((row, nth) => Object.values(columns).map((cell) => cell(row, nth)));
  const titles = Object.keys(columns);
  const classes = titles.map((_, at) => (cells.some((row) => isAmount(row[at])) ? "number" : ""));
  return (
    <>
      <div
        class="table figures"
        data-columns={titles.length > 6 ? "most" : titles.length > 4 ? "many" : "few"}
      >
        <table>
          <thead>
            <tr>
              {titles.map((title, at) => (
                <th class={classes[at]}>{title}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {cells.map((row) => (
              <tr>
                {row.map((cell, at) => (
                  <td class={classes[at]} data-title={titles[at]}>
                    {typeof cell === "number" ? cell.toLocaleString() : cell}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {total > rows.length && (
        <p class="dim">
          The first {rows.length} of {total.toLocaleString()}.
        </p>
      )}
    </>
  );
}

/** Resolves with what to tell the user. */
type Work = () => Promise<ComponentChildren>;

/** Whether some work is running, how the last one ended, and a function that starts one. */
export function useWork(): [boolean, VNode, (work: Work) => void] {
  const [{ isBusy = false, done, problem = "" }, setState] = useState<{
    isBusy?: boolean;
    done?: ComponentChildren;
    problem?: string;
  }>({});
  const isRunning = useRef(false);
  const start = (work: Work): void => {
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ isBusy: true });
    work()
      .finally(() => {
        isRunning.current = false;
      })
      .then(
        (done) => setState({ done }),
        (error: Error) => setState({ problem: error.message }),
      );
  };
  const outcome = (
    <>
      <output class="dim">{typeof done === "string" ? <Text text={done} /> : done}</output>
      <Problem text={problem} />
    </>
  );
  return [isBusy, outcome, start];
}

interface ButtonProps {
  readonly label: string;
  readonly isDisabled?: boolean;
  readonly isDestructive?: boolean;
}

/** A button that ignores double clicks. It uses `aria-disabled`, because a disabled button loses the focus. */
export function Button(props: ButtonProps & { onPress(): void }): VNode {
  const { label, isDisabled = false, isDestructive, onPress } = props;
  return (
    <button
      type="button"
      class={isDestructive ? "danger" : ""}
      aria-disabled={isDisabled}
      onClick={({ detail: clicks }) => !isDisabled && clicks < 2 && onPress()}
    >
      {label}
    </button>
  );
}

export function Action({
  label,
  isDestructive = false,
  isDisabled = false,
  work,
}: ButtonProps & { readonly work: Work }): VNode {
  const [isBusy, outcome, start] = useWork();
  return (
    <>
      <Button
        label={label}
        isDestructive={isDestructive}
        isDisabled={isBusy || isDisabled}
        onPress={() => start(work)}
      />
      {outcome}
    </>
  );
}

/** The text of a form's field; empty if it has none. */
export type FormFields = (name: string) => string;

interface FormProps {
  readonly action: string;
  readonly children: ComponentChildren;
  submit(field: FormFields): ReturnType<Work>;
}

export function Form({ action, children, submit }: FormProps): VNode {
  const [isBusy, outcome, start] = useWork();
  const send = (event: SubmitEvent): void => {
    event.preventDefault();
    const data = new FormData(event.currentTarget as HTMLFormElement);
    start(() => submit((name) => String(data.get(name) ?? "")));
  };
  return (
    <form onSubmit={send}>
      {children}
      <button type="submit" aria-disabled={isBusy}>
        {action}
      </button>
      {outcome}
    </form>
  );
}

export function numberOf(text: string): number | undefined {
  return text === "" ? undefined : Number(text);
}

export function counted(count: number, one: string): string {
  return `${count.toLocaleString()} ${one}${count === 1 ? "" : "s"}`;
}
