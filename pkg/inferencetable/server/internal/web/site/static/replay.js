// Copyright 2026 The Sidenote Authors
// SPDX-License-Identifier: Apache-2.0

// The forms "Send again" and "Compare with another model". They stay on the page while a replay runs, so that an error
// loses nothing that was typed.

"use strict";

function setUpSending(form) {
  // The server writes something every 5 seconds.
  const maxSilenceMS = 20_000;
  const send = form.querySelector("button");
  const cancel = document.getElementById("replay-cancel");
  const state = document.getElementById("replay-state");
  const runningLine = document.getElementById("replay-running");
  let running, silence;

  function setSending(isSending) {
    send.classList.toggle("primary", !isSending);
    send.disabled = isSending;
    if (document.activeElement === cancel) send.focus();
    send.textContent = isSending ? "Sending…" : "Send";
    runningLine.hidden = !isSending;
  }

  function report(...content) {
    const notice = Object.assign(document.createElement("p"), { className: "notice error", role: "alert" });
    notice.append(...content);
    state.querySelector(".notice")?.remove();
    state.append(notice);
  }

  function reportEnd(reason) {
    const progress = [...state.querySelectorAll("[data-has-results] progress")].at(-1);
    if (!progress) return report(`${reason}.`);
    const link = Object.assign(document.createElement("a"), { href: state.dataset.replays, text: "Replays" });
    report(`${reason} after ${progress.value} of ${progress.max}. Unless the server has stopped, `, link,
      " has the results so far.");
  }

  function watchSilence() {
    clearTimeout(silence);
    silence = setTimeout(() => report("The table server does not respond. You can wait, or cancel."), maxSilenceMS);
  }

  // follow shows the page of a running replay as it arrives, and returns the URL of its results, if it has any. It
  // throws if the page ends early.
  async function follow(response) {
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let html = "";
    for (let chunk; !(chunk = await reader.read()).done; ) {
      watchSilence();
      html += chunk.value;
      const latest = parseHTML(html).getElementById("replay-state");
      if (latest) state.replaceChildren(...latest.childNodes);
    }
    const results = parseHTML(html).getElementById("replay-results");
    if (results) return results.getAttribute("href");
    if (state.querySelector(".notice")) return;
    if (response.ok) throw new Error("incomplete response");
    throw await readError(new Response(html, { headers: response.headers }));
  }

  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    // A form that the browser submits has CRLF for each line break.
    const fields = [...new FormData(form)].map(([name, value]) => [name, value.replace(/\r?\n/g, "\r\n")]);
    const request = { method: "POST", headers: { "Sidenote-Progress": "true" }, body: new URLSearchParams(fields) };
    const { signal } = (running = new AbortController());
    state.replaceChildren();
    setSending(true);
    watchSilence();
    let resultsURL;
    try {
      resultsURL = await follow(await fetchOwn(form.action, { ...request, signal }));
    } catch (error) {
      // The browser's own Stop looks like a lost connection.
      const lost = "The page was stopped, or the connection to the table server was lost";
      if (error instanceof ResponseError) report(`There is no result: ${error.message}`);
      else reportEnd(signal.aborted ? "The replay was cancelled" : lost);
    }
    clearTimeout(silence);
    if (!resultsURL) return setSending(false);
    // Send stays disabled, because a fast model answers between the two clicks of a double click.
    runningLine.hidden = true;
    location.assign(resultsURL);
  });
  cancel.addEventListener("click", () => running.abort());
  addEventListener("beforeunload", (event) => {
    if (!runningLine.hidden) event.preventDefault();
  });
  addEventListener("pageshow", ({ persisted }) => {
    if (persisted) setSending(false);
  });
  addEventListener("pagehide", () => running?.abort());
}

// The command below a form sends the same requests to the same model. The API key never becomes part of it.
function setUpCommand(form, targetArguments) {
  const quote = (text) => (/^[\w%+,./:=@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);
  const read = () => {
    const data = new FormData(form);
    const model = data.get("model")?.trim();
    const paths = data.getAll("allowed_path").map((path) => ` --path ${quote(path)}`);
    return `--to ${quote(data.get("url").trim())}` + (model ? ` --as-model ${quote(model)}` : "") + paths.join("");
  };
  let shown = read();
  function update() {
    if (read() !== shown) targetArguments.textContent = shown = read();
  }
  form.addEventListener("input", update);
  // Back restores the fields without an input event.
  addEventListener("pageshow", update);
}

{
  const form = document.querySelector("form.resend");
  const targetArguments = document.getElementById("target-arguments");
  setUpSending(form);
  if (targetArguments) setUpCommand(form, targetArguments);
}
