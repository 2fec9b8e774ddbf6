// Makes the page's sentences from the events of a story.

import { phrase, STORY_KINDS, type StoryEvent } from "../../../story/story-event.ts";
import type { Caption } from "../timeline.ts";

/** The narrator may still correct the event, so its sentences are made late. */
export interface ToldEvent {
  readonly at: number;
  readonly event: StoryEvent;
  readonly more: string | undefined;
}

/** The event's caption, and one for its end if that has come by `now`. */
export function captionEvent({ at, event, more }: ToldEvent, now: number): Caption[] {
  if (event.isVoid === true) return [];
  const { kind, words, end } = event;
  const node = event.node?.place ?? null;
  const say = (text: string) =>
    `${phrase(event, node === null ? text.replace(/^./, (first) => first.toUpperCase()) : text)}.`;
  const sentence = more === undefined ? say(words) : `${say(words)} ${more}`;
  const captions: Caption[] = [{ at, node, sentence, weight: STORY_KINDS[kind].weight }];
  if (end !== undefined && end.at <= now)
    captions.push({ at: end.at, node, sentence: say(end.words), weight: 1 });
  return captions;
}
