// Annotations and groups in the lines that arrive from the stream. Whether a line is a workflow
// command depends on the whole log before it, so the server renders each line that may be one.

import { fetchLines, lineNumber } from "./lines.js";

const maxFetchLines = 2500; // same as pageLines in log_lines.go

// mayBeCommand reports whether a complete line starts like a workflow command.
export const mayBeCommand = (p) => /^\s*::\w/.test(p.childNodes[1]?.textContent ?? "");

// commandRenderer returns a function that replaces a line's text with the server's rendering. Its
// result is the span of the command, or null for an ordinary line. It reuses responses, so use it
// only for lines that arrived before it was created.
export function commandRenderer() {
  const fetched = document.createElement("template");
  let unavailable = false;
  return async (p) => {
    const find = () => fetched.content.getElementById(p.id);
    if (!find() && !unavailable) {
      fetched.innerHTML = await fetchLines(lineNumber(p), lineNumber(p) + maxFetchLines - 1);
      unavailable = !find();
    }
    const command = find()?.querySelector(":scope > :is(.annotation, .group, .endgroup)") ?? null;
    if (command) p.replaceChildren(p.firstChild, command);
    return command;
  };
}

// newFold appends an open group to a step's section, and moves the line with its title there.
export function newFold(section, title, step) {
  const fold = document.createElement("details");
  fold.className = "fold unended";
  fold.open = true;
  fold.dataset.printedBy = step;
  const summary = document.createElement("summary");
  summary.className = "chunk";
  summary.append(title);
  fold.append(summary);
  section.append(fold);
  return fold;
}

// endFold ends a group. If close is set, it closes the group unless it has something to look at.
export function endFold(fold, close) {
  fold.classList.remove("unended");
  if (close && !fold.querySelector(".annotation.error, .now, :target")) fold.open = false;
}
