# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks chats.jsonl in the working directory with datasets and TRL, and trains a tiny random model on it.

Usage: train_chats.py CODE

CODE is the example of the guide. The script prints "trained on N answers of M conversations", or fails.
"""

import json
import os
import pathlib
import sys

os.environ.update(HF_HOME=os.path.abspath("cache"), HF_HUB_OFFLINE="1", HF_HUB_DISABLE_TELEMETRY="1")

import datasets
import tokenizers
import transformers
import trl

TEMPLATES = pathlib.Path(trl.__file__).parent / "chat_templates"
# These templates have tools, and accept several calls in one message.
TOOL_TEMPLATES = ["qwen2_5", "qwen3", "qwen3_6", "glm4moe", "gemma4", "nemotron_3_nano", "lfm2_2_5"]
# Llama refuses several calls, and gpt-oss renders only the first.
SINGLE_CALL_TEMPLATES = ["llama3_1", "llama3_2", "gptoss"]


def check_loading(lines):
    """datasets infers a schema from the first 10 MB. With a chunksize of 1 that is one line, which may be any."""
    for i in range(len(lines)):
        rotated = lines[i:] + lines[:i]
        path = pathlib.Path(f"rotated-{i}.jsonl")
        path.write_bytes(b"".join(rotated))
        loaded = datasets.load_dataset("json", data_files=str(path), split="train", chunksize=1)
        for got, line in zip(loaded, rotated, strict=True):
            assert got == json.loads(line), f"got {got}, want {line}"


def has_parallel_calls(chat):
    return any(len(message.get("tool_calls", [])) > 1 for message in chat["messages"])


def check_template(tokenizer, name, chat):
    if name in SINGLE_CALL_TEMPLATES and has_parallel_calls(chat):
        return
    calls = [message.get("tool_calls", []) for message in chat["messages"]]
    tools = json.loads(chat["tools"] or "null") or None
    template = (TEMPLATES / f"{name}.jinja").read_text()
    text = tokenizer.apply_chat_template(chat["messages"], tools=tools, chat_template=template, tokenize=False)

    wanted = [chat["messages"][-1]["content"]]
    if name in ("qwen3", "gptoss"):
        wanted.append(chat["messages"][-1].get("thinking", ""))
    wanted += [tool["function"]["description"] for tool in tools or []]
    for function in [call["function"] for parallel in calls for call in parallel]:
        # A template would quote a string again.
        assert isinstance(function["arguments"], dict), f"got arguments {function['arguments']!r}, want an object"
        wanted += [function["name"], *(value for value in function["arguments"].values() if isinstance(value, str))]
    for want in wanted:
        assert want in text, f"{name} lacks {want!r}: {text}"


def save_tiny_model(directory, template):
    alphabet = sorted(tokenizers.pre_tokenizers.ByteLevel.alphabet())
    backend = tokenizers.Tokenizer(tokenizers.models.BPE({char: i for i, char in enumerate(alphabet)}, []))
    backend.pre_tokenizer = tokenizers.pre_tokenizers.ByteLevel(add_prefix_space=False)
    backend.decoder = tokenizers.decoders.ByteLevel()
    tokenizer = transformers.PreTrainedTokenizerFast(tokenizer_object=backend, bos_token="<s>", eos_token="<|im_end|>")
    tokenizer.chat_template = (TEMPLATES / f"{template}.jinja").read_text()
    tokenizer.save_pretrained(directory)
    config = transformers.LlamaConfig(
        vocab_size=len(tokenizer), hidden_size=8, intermediate_size=8, num_hidden_layers=1, num_attention_heads=1
    )
    transformers.LlamaForCausalLM(config).save_pretrained(directory)
    return tokenizer


def check_training(chats, template):
    """Runs the example of the guide, and returns the number of answers that it has trained on."""
    tokenizer = save_tiny_model(template, template)
    args = trl.SFTConfig(
        "output", use_cpu=True, bf16=False, max_steps=1, max_length=8192, per_device_train_batch_size=1,
    )
    scope = {"model": template, "args": args}
    exec(sys.argv[1], scope)
    trainer = scope["trainer"]
    assert trainer.state.global_step == 1
    answers = [(chat, message) for chat in chats for message in chat["messages"] if message.get("weight")]
    for example, (chat, answer) in zip(trainer.train_dataset, answers, strict=True):
        text = tokenizer.decode(example["input_ids"])
        tools = json.loads(chat["tools"] or "[]")
        for tool in tools:
            assert tool["function"]["description"] in text, f"the trainer lacks {tool}: {text}"
        assert tools or "Environment: ipython" not in text, f"Llama announces tools without any: {text}"
        if template == "qwen3":
            assert answer.get("reasoning_content", "") in text, f"the trainer lacks the reasoning: {text}"
    return len(answers)


def main():
    datasets.disable_progress_bars()
    path = pathlib.Path("chats.jsonl")
    lines = path.read_bytes().splitlines(keepends=True)
    check_loading(lines)

    tokenizer = save_tiny_model("tiny", "qwen3")
    for chat in datasets.load_dataset("json", data_files="chats.jsonl", split="train"):
        for name in TOOL_TEMPLATES + SINGLE_CALL_TEMPLATES:
            check_template(tokenizer, name, chat)

    answers = check_training([json.loads(line) for line in lines], "qwen3")
    single_calls = [line for line in lines if not has_parallel_calls(json.loads(line))]
    path.write_bytes(b"".join(single_calls))
    check_training([json.loads(line) for line in single_calls], "llama3_1")
    print(f"trained on {answers} answers of {len(lines)} conversations")


main()
