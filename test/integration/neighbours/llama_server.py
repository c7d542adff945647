# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves a model with llama.cpp's server, and prints its URL.

Usage: llama_server.py chat|embeddings|rerank baseline|equivalent|different

The variants differ in quantization. The baseline has 16-bit weights, and the different model has 4-bit weights, which
changes its outputs. The equivalent model is the baseline, except for embeddings, where it has 8-bit weights.
"""

import signal
import socket
import sys

import xllamacpp

# The ChatML template with tool calls that many models use.
CHAT_TEMPLATE = r"""{%- if tools %}{{- '<|im_start|>system\n<tools>' }}
{%- for tool in tools %}{{- '\n' }}{{- tool | tojson }}{%- endfor %}
{{- '\n</tools><|im_end|>\n' }}
{%- endif %}
{%- for message in messages %}
{%- if message.tool_calls %}{{- '<|im_start|>assistant' }}
{%- for call in message.tool_calls %}{{- '\n<tool_call>\n{"name": "' }}{{- call.function.name }}
{{- '", "arguments": ' }}{{- call.function.arguments | tojson }}{{- '}\n</tool_call>' }}
{%- endfor %}{{- '<|im_end|>\n' }}
{%- else %}{{- '<|im_start|>' + message.role + '\n' + message.content + '<|im_end|>\n' }}
{%- endif %}{%- endfor %}
{%- if add_generation_prompt %}{{- '<|im_start|>assistant\n' }}{%- endif %}"""


def choose_quantization(task, variant):
    if variant == "different":
        return "Q4_0"
    if variant == "equivalent" and task == "embeddings":
        return "Q8_0"
    return "F16"


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


task, variant = sys.argv[1:]

params = xllamacpp.CommonParams()
params.hostnames = ["127.0.0.1"]
params.port = free_port()
params.n_ctx = 1024
params.n_parallel = 1
params.cpuparams.n_threads = 1
# install.sh writes the models into this virtual environment.
params.model.path = f"{sys.prefix}/{task}-{choose_quantization(task, variant)}"

if task == "chat":
    params.chat_template = CHAT_TEMPLATE
else:
    params.embedding = True
if task == "rerank":
    params.pooling_type = xllamacpp.llama_pooling_type.LLAMA_POOLING_TYPE_RANK

server = xllamacpp.Server(params)
print(server.listening_address, flush=True)
signal.pause()
