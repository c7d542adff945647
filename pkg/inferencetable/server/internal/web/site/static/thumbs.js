// Copyright 2026 The Sidenote Authors
// SPDX-License-Identifier: Apache-2.0

// The thumbs and their notes. One that was not saved keeps its form and says why, and nothing discards it unasked.

"use strict";

// unsavedThumbs returns the forms that have something which the table lacks.
function unsavedThumbs() {
  return [...document.querySelectorAll(".thumbs")].filter((form) => {
    const { note, stored_note: stored } = form.elements;
    const hasFailed = form.querySelector("output").textContent.startsWith("Not saved");
    return hasFailed || form.matches(".htmx-request") || note?.value.trim() !== stored?.value.trim();
  });
}

const isSavingThumb = () => document.querySelector(".thumbs.htmx-request") !== null;

async function thumbsSettled() {
  while (isSavingThumb()) await new Promise((resolve) => setTimeout(resolve, 20));
}

{
  const report = (element, text) => element.closest?.(".thumbs")?.querySelector("output").replaceChildren(text);
  document.addEventListener("input", ({ target }) => report(target, ""));
  document.addEventListener("htmx:before:request", ({ target }) => report(target, "Saving…"));
  document.addEventListener("htmx:error", ({ target, detail }) => {
    report(target, `Not saved: ${describeError(detail.error)}`);
  });

  // Leaving the form saves its note, because the panel may be about to show the next request.
  document.addEventListener("focusout", ({ target, relatedTarget }) => {
    const form = target.closest(".thumbs");
    const note = form?.elements.note;
    const isEdited = note && note.value !== note.defaultValue;
    if (isEdited && !form.contains(relatedTarget)) form.requestSubmit(note.nextElementSibling);
  });
  // htmx leaves a focused field alone, but redaction may have changed the note.
  document.addEventListener("htmx:after:swap", ({ target, detail }) => {
    const note = target.matches?.(".thumbs") && target.elements.note;
    if (note && note.value === detail.ctx.request.body.get("note")) note.value = note.defaultValue;
  });

  // The second click of a double click would take the thumb back.
  document.addEventListener("click", (event) => {
    if (event.detail > 1 && event.target.closest(".thumbs [aria-pressed=true]")) event.preventDefault();
  });

  // A link waits for the save that its click has begun, so that the browser asks only after a failure.
  async function delayLink(event) {
    const link = event.target.closest("a[href]");
    const isModified = event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
    if (!link || isModified || !isSavingThumb()) return;
    event.preventDefault();
    event.stopPropagation();
    await thumbsSettled();
    link.dispatchEvent(new MouseEvent("click", event));
  }
  document.addEventListener("click", delayLink, { capture: true });
  addEventListener("beforeunload", (event) => {
    if (unsavedThumbs().length > 0) event.preventDefault();
  });
}
