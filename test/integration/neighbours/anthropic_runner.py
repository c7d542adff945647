# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the tool runner of Anthropic's SDK with its defaults, and prints the last answer.

Usage: anthropic_runner.py BASE_URL
"""

import sys

import anthropic


@anthropic.beta_tool
def look_up_gate(number: int) -> str:
    """Returns whether a gate is open."""
    return f"Gate {number} is shut."


client = anthropic.Anthropic(base_url=sys.argv[1], api_key="unused", max_retries=0)
runner = client.beta.messages.tool_runner(
    model="scripted",
    max_tokens=100,
    system="You work at an airport.",
    tools=[look_up_gate],
    messages=[{"role": "user", "content": "Is gate 1 or gate 2 open?"}],
)
print(runner.until_done().content[0].text)
