// Copyright 2026 The Sidenote Authors
// SPDX-License-Identifier: Apache-2.0

"use strict";

// A button with data-copy="ID" copies the text of that element. Without an ID it copies its own value.
function setUpCopyButtons() {
  const feedbackMS = 2000;

  document.addEventListener("click", async (event) => {
    const button = event.target.closest("[data-copy]");
    if (!button) return;
    const text = button.dataset.copy ? document.getElementById(button.dataset.copy).textContent : button.value;
    try {
      await navigator.clipboard.writeText(text);
      button.textContent = "Copied";
    } catch {
      button.textContent = "Clipboard access denied";
    }
    setTimeout(() => (button.textContent = "Copy"), feedbackMS);
  });
}

// The server renders times in UTC, because only the browser knows the user's time zone.
function setUpLocalTimes() {
  // This locale writes "21 Dec" and 24 hours, as the server does.
  const newFormat = (options) => new Intl.DateTimeFormat("en-GB", options);
  const dayFormat = newFormat({ day: "numeric", month: "short" });
  const minuteFormat = newFormat({ timeStyle: "short" });
  const clockFormat = newFormat({ timeStyle: "medium" });
  const exactFormat = newFormat({ dateStyle: "medium", timeStyle: "long" });

  function format(date, className) {
    if (className === "exact") return exactFormat.format(date);
    if (className === "minute") return `${dayFormat.format(date)} ${minuteFormat.format(date)}`;
    // The end of a range keeps its date, or it would seem to be on the day of the start.
    const omitsDate = className !== "instant" && date.toDateString() === new Date().toDateString();
    return omitsDate ? clockFormat.format(date) : `${dayFormat.format(date)} ${clockFormat.format(date)}`;
  }

  function localize() {
    for (const time of document.querySelectorAll("time")) {
      const date = new Date(time.dateTime);
      time.title = exactFormat.format(date);
      time.textContent = format(date, time.className);
    }
  }

  localize();
  document.addEventListener("htmx:after:swap", localize);
  document.addEventListener("panel:load", localize);
}

// The server needs the time zone to know where days begin. A page that it made without it is loaded again, once.
function setUpTimeZone() {
  const zone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  const cookie = `sidenote-time-zone=${zone}`;
  const isSet = () => document.cookie.split("; ").includes(cookie);
  if (isSet()) return;
  const root = document.querySelector(".brand").pathname;
  document.cookie = `${cookie}; path=${root}; max-age=31536000; samesite=lax`;
  if (isSet() && document.getElementById("range").dataset.zone !== zone) location.reload();
}

function setUpFilter(form) {
  // A menu loads its links each time it opens, because they contain the text of the search box.
  form.addEventListener("htmx:before:request", (event) => {
    event.target.querySelector(".options").replaceChildren();
    if (!event.target.open) event.preventDefault();
  });
  form.addEventListener("htmx:error", ({ target, detail }) => {
    const problem = Object.assign(document.createElement("p"), { className: "error", role: "alert" });
    problem.textContent = `The values cannot be loaded: ${describeError(detail.error)}`;
    target.querySelector(".options")?.replaceChildren(problem);
  });
  // Keep empty fields out of the URL, the spaces around a pasted value, and times that depend on the time zone.
  form.addEventListener("formdata", ({ formData }) => {
    const entries = [...formData];
    for (const [name] of entries) formData.delete(name);
    for (const [name, value] of entries.filter(([, value]) => value.trim())) {
      const isTime = form.elements[name].type === "datetime-local";
      formData.append(name, isTime ? new Date(value).toISOString() : value.trim());
    }
  });
}

// The range picker repeats the filter of the page. If the search box was edited since, its text takes that place.
function setUpRangePicker(picker, searchBox) {
  const rangeNames = ["since", "until", "time"];
  const isEdited = () => searchBox && searchBox.value !== searchBox.defaultValue;
  const problem = Object.assign(document.createElement("p"), { className: "error", role: "alert" });
  // The picker has two forms and one button, which applies what was edited last.
  let lastEdited;

  function keepSearch(chosen) {
    const query = new URLSearchParams(new FormData(searchBox.form));
    query.delete("_paused");
    for (const name of rangeNames) {
      query.delete(name);
      if (chosen.get(name)) query.set(name, chosen.get(name));
    }
    location.search = query;
  }

  // check returns what is wrong with a range, or "".
  async function check(chosen) {
    const range = new URLSearchParams([...chosen].filter(([name]) => rangeNames.includes(name)));
    try {
      const response = await fetchOwn(`${picker.dataset.check}?${range}`);
      return response.status === 400 ? await response.text() : "";
    } catch (error) {
      return `The range cannot be applied: ${describeError(error)}`;
    }
  }

  picker.addEventListener("submit", async (event) => {
    event.preventDefault();
    const form = lastEdited?.value ? lastEdited.form : event.target;
    const chosen = new FormData(form);
    problem.textContent = await check(chosen);
    if (problem.textContent) return form.after(problem);
    if (isEdited()) keepSearch(chosen);
    else form.submit();
  });
  picker.addEventListener("input", (event) => {
    lastEdited = event.target;
    problem.remove();
  });
  picker.addEventListener("click", (event) => {
    if (!event.target.matches("a") || !isEdited()) return;
    event.preventDefault();
    keepSearch(new URLSearchParams(event.target.search));
  });
}

function setUpMenus() {
  const openMenus = () => document.querySelectorAll("details[name=filter][open]");
  document.addEventListener("click", (event) => {
    for (const menu of openMenus()) {
      if (!menu.contains(event.target)) menu.open = false;
    }
  });
  document.addEventListener("keydown", (event) => {
    if (event.key !== "Escape") return;
    for (const menu of openMenus()) {
      menu.open = false;
      menu.querySelector("summary").focus();
    }
  });
  // On a touch screen, the focus would open a keyboard that hides the presets.
  document.getElementById("range")?.addEventListener("toggle", ({ target: picker }) => {
    if (picker.open && !matchMedia("(pointer: coarse)").matches) picker.querySelector("[name=time]").focus();
  });
}

// The indicator says "Live" as long as the polls of the list succeed.
function setUpPolling(indicator) {
  const graceMS = 3000;
  const list = () => document.getElementById("exchanges");
  let lastSuccess = Date.now();

  function isUserReading() {
    const selection = getSelection();
    const isScrolled = list().getBoundingClientRect().top < 0;
    const hasSelection = !selection.isCollapsed && list().contains(selection.anchorNode);
    const isPanelOpen = !document.getElementById("panel").hidden;
    return isScrolled || hasSelection || isPanelOpen || list().matches(":hover, :focus-within");
  }

  function updateIndicator() {
    const isLive = Date.now() - lastSuccess < 2 * list().dataset.pollInterval + graceMS;
    const label = isLive ? "Live" : "Not live";
    indicator.classList.toggle("stale", !isLive);
    // A screen reader announces every assignment.
    if (indicator.textContent !== label) indicator.textContent = label;
  }

  // New rows would move what the user is reading, so ask only for their number then.
  document.addEventListener("htmx:config:request", ({ target, detail }) => {
    if (target === list() && target.querySelector(".row-input") && isUserReading()) {
      detail.ctx.request.body.set("_as_of", target.dataset.asOf);
    }
  });
  document.addEventListener("htmx:before:response", (event) => {
    if (event.target !== list()) return;
    const isOK = !list().dataset.isExtended;
    lastSuccess = isOK ? Date.now() : 0;
    if (!isOK) event.preventDefault();
    updateIndicator();
  });
  document.addEventListener("htmx:error", (event) => {
    if (event.target === list()) lastSuccess = 0;
    updateIndicator();
  });
  // The charts of an empty list wait for its first row.
  document.addEventListener("htmx:after:swap", () => {
    if (list().querySelector(".row-input")) document.getElementById("charts").dispatchEvent(new Event("wake"));
  });
  // A poll would remove the rows of later pages, which the panel has added.
  document.addEventListener("htmx:before:request", (event) => {
    if (event.target !== list() || !list().dataset.isExtended) return;
    event.preventDefault();
    Object.assign(document.getElementById("pause"), { href: list().getAttribute("hx-get"), text: "Show the latest" });
  });
  // Trino takes seconds for each query, so its charts are not refreshed.
  document.addEventListener("htmx:before:request", (event) => {
    if (event.target.id === "charts" && event.target.querySelector(".by-trino")) event.preventDefault();
  });
  // What the user has expanded stays open when the charts are refreshed.
  document.addEventListener("htmx:before:morph:attr", (event) => {
    if (event.detail.attrName === "open") event.preventDefault();
  });
  document.addEventListener("visibilitychange", () => {
    updateIndicator();
    if (!document.hidden) list().dispatchEvent(new Event("wake"));
  });
  setInterval(updateIndicator, 1000);
}

// A click anywhere in a row follows its link, unless the user has selected text.
function setUpRowClicks() {
  document.addEventListener("click", (event) => {
    const link = event.target.closest(".exchanges tr")?.querySelector(".row-input");
    if (!link) return;
    const isMouseClick = event.detail > 0;
    if (isMouseClick && !getSelection().isCollapsed) {
      event.preventDefault();
    } else if (!event.target.closest("a")) {
      link.dispatchEvent(new MouseEvent("click", event));
    }
  });
}

function setUpShortcuts(searchBox) {
  document.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest("input, textarea")) return;
    const links = [...document.querySelectorAll(".row-input")];
    const index = links.indexOf(document.activeElement);
    const target = { "/": searchBox, j: links[index + 1], k: links[Math.max(index - 1, 0)] }[event.key];
    if (!target) return;
    event.preventDefault();
    target.focus();
  });
}

// An open request gets its answer, and an open conversation its new turns.
function setUpOpenPage() {
  const minIntervalMS = 2000;
  const intervalFactor = 20;
  const panel = document.getElementById("panel");
  const content = document.getElementById("panel-content") ?? document.querySelector("main");
  const address = () => (panel ? document.getElementById("panel-page").href : location.href);

  // progress describes what can still change on a page. It is empty for a request that has its response.
  function progress(root) {
    const turns = root.querySelector("[data-turns]")?.dataset.turns ?? "";
    const pending = [...root.querySelectorAll("h1 .pending, .turn-meta .pending")];
    return turns + pending.map((badge) => ` ${badge.closest("li")?.id ?? "request"}`).join("");
  }

  function isInUse() {
    const selection = getSelection();
    const hasSelection = !selection.isCollapsed && content.contains(selection.anchorNode);
    return content.inert || hasSelection || content.querySelector("[name=note]:focus") || unsavedThumbs().length > 0;
  }

  async function refresh() {
    if (document.hidden || panel?.hidden || !progress(content) || isInUse()) return;
    const url = address();
    const response = await fetchOK(url);
    const main = parseHTML(await response.text()).querySelector("main");
    if (url !== address() || isInUse() || progress(main) === progress(content)) return;
    if (panel) main.querySelector("#notice")?.remove();
    // What is new comes last, so what the user has expanded keeps its position.
    const fresh = main.querySelectorAll("details");
    content.querySelectorAll("details").forEach(({ open }, index) => fresh[index]?.toggleAttribute("open", open));
    // Turns that are out of view get an estimated height, which would move the one that the user is reading.
    const isInView = (turn) => turn.getBoundingClientRect().bottom > 0;
    const anchor = [...content.querySelectorAll(".turns > li")].find(isInView);
    const top = anchor?.getBoundingClientRect().top;
    const focusedID = content.contains(document.activeElement) && document.activeElement.id;
    content.replaceChildren(...main.childNodes);
    const moved = document.getElementById(anchor?.id)?.getBoundingClientRect().top - top;
    if (top < 0 && moved) (panel ?? window).scrollBy(0, moved);
    if (focusedID) document.getElementById(focusedID)?.focus({ preventScroll: true });
    htmx.process(content);
    document.dispatchEvent(new Event("panel:load"));
  }

  async function poll() {
    const start = Date.now();
    await refresh().catch(() => {}); // The next poll tries again.
    setTimeout(poll, Math.max(minIntervalMS, intervalFactor * (Date.now() - start)));
  }
  if (panel || progress(content)) setTimeout(poll, minIntervalMS);
}

// A download that fails says why above the list, which a plain link would replace with an error page.
function setUpDownloads(status) {
  function report(text, isError) {
    Object.assign(status, { textContent: text, hidden: !text });
    status.classList.toggle("error", Boolean(isError));
  }

  document.querySelector(".split-button").addEventListener("click", async (event) => {
    const link = event.target.closest("a[href]");
    if (!link || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    document.getElementById("download").open = false;
    report("Preparing the download…");
    try {
      const url = new URL(link.href);
      const { asOf, since } = document.getElementById("exchanges").dataset;
      if (asOf) url.searchParams.set("_as_of", asOf);
      if (since) url.searchParams.set("since", since);
      const response = await fetchOK(url);
      const name = response.headers.get("Content-Disposition").match(/filename=(.+)/)[1];
      const href = URL.createObjectURL(await response.blob());
      Object.assign(document.createElement("a"), { href, download: name }).click();
      setTimeout(() => URL.revokeObjectURL(href), 60_000);
      const count = Number(response.headers.get("Sidenote-Placeholders"));
      report(count ? `Rows of ${name} with a placeholder where a value was redacted: ${count}` : "");
    } catch (error) {
      report(error instanceof ResponseError ? error.message : `Nothing was downloaded: ${describeError(error)}`, true);
    }
  });
}

function main() {
  setUpTimeZone();
  setUpMenus();
  setUpCopyButtons();
  setUpLocalTimes();
  setUpRowClicks();
  setUpOpenPage();

  const filterForm = document.querySelector("form.filter");
  if (filterForm) {
    setUpFilter(filterForm);
    setUpShortcuts(filterForm.querySelector("[type=search]"));
  }
  setUpRangePicker(document.getElementById("range"), filterForm?.elements.search);
  const downloadStatus = document.getElementById("download-status");
  if (downloadStatus) setUpDownloads(downloadStatus);
  const liveIndicator = document.querySelector(".live");
  if (liveIndicator) setUpPolling(liveIndicator);
}

main();
