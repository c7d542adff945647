#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: xllamacpp 2026.10.11549, llama.cpp's own server as a package for Python.
#
# A request to /v1/completions may have several prompts, and gets a choice for each.
# One expects the usage of all of them, as OpenAI's API gives it. Instead, the usage
# covers only the first prompt. Who counts or bills tokens misses the others.
#
# What to do: send one prompt in each request.
#
# The output, which this script compares:
# > ['a']: choices 1, prompt tokens 1, completion tokens 1
# > ['aaaa']: choices 1, prompt tokens 2, completion tokens 1
# > ['a', 'aaaa']: choices 2, prompt tokens 1, completion tokens 1
# > ['aaaa', 'a']: choices 2, prompt tokens 2, completion tokens 1

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

python3 -m venv "$tmp/venv"
"$tmp/venv/bin/pip" install --quiet --disable-pip-version-check xllamacpp==2026.10.11549 gguf==0.19.0

cat >"$tmp/show.py" <<'EOF'
import json
import socket
from http.client import HTTPConnection

import gguf
import numpy
import xllamacpp

# The smallest model that the server takes. Its weights are 0, so it always says "a".
writer = gguf.GGUFWriter("model", "llama")
writer.add_context_length(32)
writer.add_embedding_length(32)
writer.add_feed_forward_length(32)
writer.add_block_count(1)
writer.add_head_count(1)
writer.add_layer_norm_rms_eps(1e-5)
writer.add_tokenizer_model("gpt2")
writer.add_tokenizer_pre("gpt-2")
writer.add_token_list(["a", "aa", "<end>"])
writer.add_token_types([gguf.TokenType.NORMAL, gguf.TokenType.NORMAL, gguf.TokenType.CONTROL])
writer.add_token_merges(["a a"])
writer.add_eos_token_id(2)
writer.add_tensor("token_embd.weight", numpy.zeros((3, 32), numpy.float32))
for name in "output_norm", "blk.0.attn_norm", "blk.0.ffn_norm":
    writer.add_tensor(name + ".weight", numpy.zeros(32, numpy.float32))
for name in "attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down":
    writer.add_tensor(f"blk.0.{name}.weight", numpy.zeros((32, 32), numpy.float32))
writer.write_header_to_file()
writer.write_kv_data_to_file()
writer.write_tensors_to_file()
writer.close()

with socket.create_server(("127.0.0.1", 0)) as free:
    port = free.getsockname()[1]
params = xllamacpp.CommonParams()
params.model.path, params.hostnames, params.port = "model", ["127.0.0.1"], port
server = xllamacpp.Server(params)

for prompts in ["a"], ["aaaa"], ["a", "aaaa"], ["aaaa", "a"]:
    client = HTTPConnection("127.0.0.1", port)
    client.request("POST", "/v1/completions", json.dumps({"prompt": prompts, "max_tokens": 1}), {"Content-Type": "application/json"})
    answer = json.load(client.getresponse())
    usage = answer["usage"]
    print(f"{prompts}: choices {len(answer['choices'])}, prompt tokens {usage['prompt_tokens']}, completion tokens {usage['completion_tokens']}")
EOF

(cd "$tmp" && venv/bin/python show.py 2>log) >"$tmp/seen" || { cat "$tmp/log" >&2; exit 1; }
cat "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
