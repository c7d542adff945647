# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls the Responses API over one WebSocket, with OpenAI's Python SDK or its Agents SDK.

Usage:
    responses_clients.py openai|agents BASE_URL

It prints what it receives, and then the extensions that were negotiated. The connection stays open until the standard
input ends.
"""

import asyncio
import json
import os
import sys

os.environ["OPENAI_AGENTS_DISABLE_TRACING"] = "1"

MODEL = "shop-a"
INSTRUCTIONS = "You are the support agent of a shop."
QUESTION = "How much is the kettle?"
PRICE = "49.90 €"
THANKS = "Thank you."


def get_price(sku: str) -> str:
    """Look up the price of an item."""
    return PRICE


async def hold_open(websocket):
    print("Extensions:", [extension.name for extension in websocket.protocol.extensions], flush=True)
    await asyncio.to_thread(sys.stdin.read)
    # This fails if the connection has been closed meanwhile.
    await (await websocket.ping())


async def run_openai(base_url):
    """Sends only the new input of each turn, after a warm-up, as Codex does."""
    from openai import AsyncOpenAI

    client = AsyncOpenAI(base_url=base_url, api_key="unused")
    # Without any option, the SDK does not offer compression.
    async with client.responses.connect(websocket_connection_options={"max_size": 1 << 20}) as connection:

        async def create(model=MODEL, **request):
            await connection.response.create(model=model, **request)
            async for event in connection:
                print(json.dumps(event.to_dict()))
                if event.type in ("response.completed", "error"):
                    return getattr(event, "response", None)

        tools = [{"type": "function", "name": "get_price", "parameters": {"type": "object"}}]
        shop = {"instructions": INSTRUCTIONS, "tools": tools, "stream_id": "shop"}
        response = await create(**shop, input=[], generate=False)
        response = await create(**shop, input=QUESTION, previous_response_id=response.id)
        result = {"type": "function_call_output", "call_id": response.output[0].call_id, "output": PRICE}
        response = await create(**shop, input=[result], previous_response_id=response.id)
        await create(model="missing", input="Hello.")
        await create(input="Crash.")
        await create(**shop, input=THANKS, previous_response_id=response.id)
        await hold_open(connection._connection)


async def run_agents(base_url):
    """Sends the whole history in each turn."""
    from agents import Agent, OpenAIProvider, Runner, function_tool
    from agents.models.openai_responses import ResponsesWebSocketError

    provider = OpenAIProvider(base_url=base_url, api_key="unused", use_responses_websocket=True)
    model = provider.get_model(MODEL)
    agent = Agent(name="shop", model=model, instructions=INSTRUCTIONS, tools=[function_tool(get_price)])

    # The SDK closes its connection after an error, so these come first.
    for failing_agent, text in (agent.clone(model=provider.get_model("missing")), "Hello."), (agent, "Crash."):
        try:
            await Runner.run(failing_agent, text)
        except ResponsesWebSocketError as error:
            print(error)

    result = await Runner.run(agent, QUESTION)
    result = await Runner.run(agent, [*result.to_input_list(), {"role": "user", "content": THANKS}])
    print(json.dumps(result.to_input_list()))
    await hold_open(model._ws_connection)
    await provider.aclose()


asyncio.run({"openai": run_openai, "agents": run_agents}[sys.argv[1]](sys.argv[2]))
