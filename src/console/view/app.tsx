// Shows the screen that the address names: the cluster, one topic, one group, or the users and rules.

import { render } from "preact";

import { Access } from "./access.tsx";
import { takeToken } from "./calls.ts";
import { Cluster } from "./cluster.tsx";
import { Group } from "./group.tsx";
import { routeOf } from "./links.ts";
import { dialogText, Text } from "./text.tsx";
import { Topic } from "./topic.tsx";

function show(): void {
  takeToken();
  const { screen, name, query } = routeOf(location.hash);
  const isAccess = location.hash === "#/access";
  document.title = name === "" ? "Cairn" : `${dialogText(name)} · Cairn`;
  const page = (
    <main key={`${screen}/${name}`}>
      <h1>
        <a href="#/">Cairn</a> {name !== "" && <Text text={`/ ${screen} / ${name}`} />}
        {isAccess && "/ users and rules"}
      </h1>
      {name === "" && (isAccess ? <Access /> : <Cluster />)}
      {name !== "" && screen === "topics" && <Topic name={name} query={query} />}
      {name !== "" && screen === "groups" && <Group name={name} />}
    </main>
  );
  render(page, document.body);
}

addEventListener("hashchange", show);
show();
