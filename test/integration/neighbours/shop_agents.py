# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""A shop's support agent, written once with pydantic-ai and once with LangGraph.

Usage:
    shop_agents.py pydantic-ai|langgraph BASE_URL CONVERSATION...

A conversation is a customer's messages, separated by "|". Each answer is printed on one line.

The agent streams its answers. It asks a sub-agent about the shop's policy, which does not stream. The bug to be found
is in get_price: the legacy catalog has its prices in cents.
"""

import asyncio
import os
import secrets
import sys
import time

os.environ["LANGSMITH_TRACING"] = "false"
os.environ["PYDANTIC_AI_NO_BANNER"] = "1"

MODEL = "shop-a"
SUPPORT_PROMPT = "You are the support agent of a shop for household goods. Check the policy before you refund."
POLICY_PROMPT = "Answer from the handbook, in one sentence."

ORDERS = {
    "1042": {"item": "kettle", "sku": "KET-7", "total": 54.8, "status": "delivered"},
    "1057": {"item": "toaster", "sku": "TOA-2", "total": 39.9, "status": "out for delivery"},
    "1063": {"item": "teapot", "sku": "TEA-4", "total": 23.4, "status": "delivered"},
}
PRICES = {
    "KET-7": {"price": 4990, "currency": "EUR", "catalog": "legacy"},
    "TEA-4": {"price": 18.5, "currency": "EUR", "catalog": "main"},
}


def get_order(order_id: str) -> dict:
    """Look up an order."""
    time.sleep(0.15)
    return ORDERS[order_id]


def get_price(sku: str) -> dict:
    """Look up the price of an item."""
    time.sleep(0.4)
    return PRICES[sku]


def issue_refund(order_id: str, amount: float) -> dict:
    """Refund an amount in euros."""
    time.sleep(0.9)
    return {"order_id": order_id, "refunded": amount}


def search_handbook(query: str) -> dict:
    """Search the support handbook."""
    time.sleep(0.25)
    return {"rule": "Damaged items are refunded at their price, without shipping."}


def new_trace():
    """Returns the header that OpenTelemetry's instrumentation would send. Neither framework sends it by itself."""
    return {"traceparent": f"00-{secrets.token_hex(16)}-{secrets.token_hex(8)}-01"}


async def ask_pydantic_ai(base_url, history, question):
    from openai import AsyncOpenAI
    from pydantic_ai import Agent
    from pydantic_ai.models.openai import OpenAIChatModel
    from pydantic_ai.providers.openai import OpenAIProvider

    client = AsyncOpenAI(base_url=base_url, api_key="unused", default_headers=new_trace())
    model = OpenAIChatModel(MODEL, provider=OpenAIProvider(openai_client=client))
    policy_agent = Agent(model, instructions=POLICY_PROMPT, tools=[search_handbook])

    async def ask_policy(question: str) -> str:
        """Ask the policy expert."""
        return (await policy_agent.run("Policy: " + question)).output

    agent = Agent(model, instructions=SUPPORT_PROMPT, tools=[get_order, get_price, issue_refund, ask_policy])
    async with client, agent.run_stream(question, message_history=history) as result:
        return await result.get_output(), result.all_messages()


async def ask_langgraph(base_url, history, question):
    from langchain_openai import ChatOpenAI
    from langgraph.graph import START, MessagesState, StateGraph
    from langgraph.prebuilt import ToolNode, tools_condition

    headers = new_trace()

    def new_agent(prompt, tools, **options):
        model = ChatOpenAI(model=MODEL, base_url=base_url, api_key="unused", default_headers=headers, **options)

        async def call_model(state):
            return {"messages": [await model.bind_tools(tools).ainvoke([("system", prompt), *state["messages"]])]}

        graph = StateGraph(MessagesState)
        graph.add_node("model", call_model)
        graph.add_node("tools", ToolNode(tools))
        graph.add_edge(START, "model")
        graph.add_conditional_edges("model", tools_condition)
        graph.add_edge("tools", "model")
        return graph.compile()

    policy_agent = new_agent(POLICY_PROMPT, [search_handbook])

    async def ask_policy(question: str) -> str:
        """Ask the policy expert."""
        state = await policy_agent.ainvoke({"messages": [("user", "Policy: " + question)]})
        return state["messages"][-1].content

    tools = [get_order, get_price, issue_refund, ask_policy]
    agent = new_agent(SUPPORT_PROMPT, tools, streaming=True, stream_usage=True)
    state = await agent.ainvoke({"messages": [*history, ("user", question)]})
    return state["messages"][-1].content, state["messages"]


async def main(framework, base_url, *conversations):
    ask = {"pydantic-ai": ask_pydantic_ai, "langgraph": ask_langgraph}[framework]
    for conversation in conversations:
        history = []
        for question in conversation.split("|"):
            answer, history = await ask(base_url, history, question)
            print(answer)


asyncio.run(main(*sys.argv[1:]))
