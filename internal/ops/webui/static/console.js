// The console works without this file. It adds conveniences: a copy button, "select all", and
// keyboard navigation.
"use strict";

for (const button of document.querySelectorAll("[data-copy]")) {
  button.hidden = !navigator.clipboard;
  button.type = "button";
  button.addEventListener("click", async () => {
    await navigator.clipboard.writeText(document.getElementById(button.dataset.copy).textContent);
    button.textContent = "Copied";
  });
}

// The arrow keys move between the rows of a list, if one of them has the focus.
document.addEventListener("keydown", (event) => {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const rows = [...document.querySelectorAll(".rows a, .head")];
  const next = rows.includes(document.activeElement) && rows[rows.indexOf(document.activeElement) + step];
  if (step && next) {
    event.preventDefault();
    next.focus();
  }
});

// whenShown calls update now, and again after Back or Forward has restored the page. WebKit then
// resets the form, without an event of its own.
function whenShown(update) {
  update();
  addEventListener("pageshow", () => setTimeout(update));
}

const boxes = [...document.querySelectorAll("[name=hold]:enabled")].filter((box) => box.type === "checkbox");

// Keep a list's ticks and its reason in the tab's history, for when the operator comes back. They
// are kept by ID, because the list may have other rows by then. The decision is never kept.
const list = document.querySelector("[data-keep]");
if (list?.elements.why) {
  const keep = () => history.replaceState({ holds: boxes.filter((box) => box.checked).map((box) => box.value), why: list.elements.why.value }, "");
  document.addEventListener("change", keep); // It reaches the document after "select all" has done its work.
  let typing; // Safari limits how often the history may change.
  list.elements.why.addEventListener("input", () => {
    clearTimeout(typing);
    typing = setTimeout(keep, 300);
  });
  list.addEventListener("submit", () => {
    clearTimeout(typing);
    history.replaceState(null, "");
  });
  whenShown(() => {
    if (!history.state?.holds) return;
    for (const box of boxes) box.checked = history.state.holds.includes(box.value);
    list.elements.why.value = history.state.why;
  });
}

// Add a "select all" checkbox and a count of the selected rows.
const all = document.querySelector("[data-all]");
function count() {
  const selected = boxes.filter((box) => box.checked).length;
  for (const counter of document.querySelectorAll("[data-selected]")) counter.textContent = `(${selected})`;
  if (all) all.checked = selected === boxes.length;
}
if (all) {
  all.closest("label").hidden = false;
  all.addEventListener("change", () => boxes.forEach((box) => { box.checked = all.checked; }));
  document.addEventListener("change", (event) => {
    // Changing which rows are ticked switches the scope to the selection, so that a decision can't
    // apply to a request that the operator has just unchecked.
    const scope = document.querySelector("[name=scope][value=selected]");
    if (scope && (event.target === all || boxes.includes(event.target))) scope.checked = true;
    count();
  });
  whenShown(count);
}

// Label the submit button with the chosen decision.
for (const button of document.querySelectorAll("[data-save]")) {
  const undecided = button.textContent;
  const label = () => {
    // Pressing the button ends the input in a field, which is a change too. WebKit drops the click
    // if the button's text is replaced before the mouse is released, even with the same text.
    const text = button.form.querySelector("[data-button]:checked")?.dataset.button ?? undecided;
    if (button.textContent !== text) button.textContent = text;
  };
  button.form.addEventListener("change", label);
  whenShown(label);
}

// Show the result of a slow operation in the tab's title.
const title = document.querySelector("[data-title]");
if (title) document.title = title.textContent;

// Warn when the page is getting old, so that nobody mistakes it for the current state.
const loaded = document.querySelector("[data-loaded]");
const since = Date.now();
setInterval(() => {
  const minutes = Math.floor((Date.now() - since) / 60000);
  if (loaded && minutes > 0) loaded.textContent = `This page is ${minutes} min old. Reload it to see what is new.`;
}, 30000);
