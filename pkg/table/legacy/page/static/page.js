// Copyright 2026 The Sidenote Authors
// SPDX-License-Identifier: Apache-2.0

// A button with data-copy="ID" copies the text of an element, and one without an ID copies its value.
document.addEventListener("click", async (event) => {
  const button = event.target.closest("[data-copy]");
  if (!button) return;
  const text = button.dataset.copy ? document.getElementById(button.dataset.copy).textContent : button.value;
  const label = button.textContent;
  try {
    await navigator.clipboard.writeText(text);
    button.textContent = "Copied";
  } catch {
    button.textContent = "The browser doesn't allow it";
  }
  setTimeout(() => { button.textContent = label; }, 2000);
});

// Only the browser knows the zone of its reader. The page comes with UTC.
const clock = new Intl.DateTimeFormat(undefined, { timeStyle: "medium" });
const day = new Intl.DateTimeFormat(undefined, { day: "numeric", month: "short" });
const exact = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "long" });
function showTimes() {
  const today = new Date().toDateString();
  for (const time of document.querySelectorAll("time")) {
    const at = new Date(time.dateTime);
    time.title = exact.format(at);
    const short = at.toDateString() === today ? clock.format(at) : `${day.format(at)} ${clock.format(at)}`;
    time.textContent = time.className === "exact" ? time.title : short;
  }
}
showTimes();
document.addEventListener("htmx:after:swap", showTimes);
// The list
(() => {
  const filter = document.querySelector("form.filter");
  if (!filter) return;

  // The address has what was chosen, and no empty names.
  filter.addEventListener("formdata", ({ formData }) => {
    for (const [name, value] of [...formData]) if (!value.trim()) formData.delete(name);
  });

  // A menu closes when the reader goes on elsewhere.
  const menus = () => filter.querySelectorAll("details[open]");
  document.addEventListener("click", (event) => {
    for (const menu of menus()) if (!menu.contains(event.target)) menu.open = false;
  });
  document.addEventListener("keydown", (event) => {
    if (event.key !== "Escape") return;
    for (const menu of menus()) {
      menu.open = false;
      menu.querySelector("summary").focus();
    }
  });

  // The figures come with UTC. What the reader opened stays open when they come again.
  const minute = new Intl.DateTimeFormat(undefined, { day: "numeric", month: "short", hour: "numeric", minute: "2-digit", timeZoneName: "short" });
  const showMinutes = () => {
    for (const time of document.querySelectorAll("time.minute")) time.textContent = minute.format(new Date(time.dateTime));
    for (const title of document.querySelectorAll(".steps title")) {
      title.textContent = title.textContent.replace(/\S+Z/g, (text) => minute.format(new Date(text)));
    }
  };
  showMinutes();
  document.addEventListener("htmx:after:swap", showMinutes);
  document.addEventListener("htmx:before:morph:attr", (event) => {
    if (event.detail.attrName === "open") event.preventDefault();
  });

  // New rows would move what somebody reads. Then the page only counts them.
  const list = () => document.getElementById("exchanges");
  const isRead = () => list().getBoundingClientRect().top < 0 || list().matches(":hover, :focus-within") ||
    !getSelection().isCollapsed && list().contains(getSelection().anchorNode);
  document.addEventListener("htmx:config:request", ({ target, detail }) => {
    if (target === list() && target.dataset.newest && isRead()) detail.ctx.request.body.set("_newest", target.dataset.newest);
  });

  // The list is live as long as the table answers.
  const live = filter.parentElement.querySelector(".live");
  let answered = Date.now();
  const showLive = () => {
    const isLive = Date.now() - answered < 2 * list().dataset.every + 3000;
    live.classList.toggle("quiet", !isLive);
    const text = isLive ? "Live" : "Not live";
    if (live.textContent !== text) live.textContent = text;
  };
  if (live) {
    document.addEventListener("htmx:before:response", (event) => {
      if (event.target !== list()) return;
      answered = event.detail.ctx.response.raw.ok ? Date.now() : 0;
      if (!answered) event.preventDefault(); // The rows stay.
      showLive();
    });
    document.addEventListener("htmx:error", (event) => {
      if (event.target === list()) answered = 0;
      showLive();
    });
    setInterval(showLive, 1000);
    document.addEventListener("visibilitychange", () => {
      showLive();
      if (!document.hidden) list().dispatchEvent(new Event("wake"));
    });
  }

  // A row leads to its exchange, and its text can be selected.
  document.addEventListener("click", (event) => {
    const question = event.target.closest(".exchanges > li")?.querySelector(".question");
    if (!question) return;
    const isMouse = event.detail > 0;
    if (isMouse && !getSelection().isCollapsed) event.preventDefault();
    else if (!event.target.closest("a")) question.dispatchEvent(new MouseEvent("click", event));
  });

  document.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest("input, textarea")) return;
    const questions = [...document.querySelectorAll(".question")];
    const at = questions.indexOf(document.activeElement);
    const go = { "/": filter.querySelector("[type=search]"), j: questions[at + 1], k: questions[Math.max(at - 1, 0)] }[event.key];
    if (!go) return;
    event.preventDefault();
    go.focus();
  });
})();
