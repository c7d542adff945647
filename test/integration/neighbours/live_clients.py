# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""An agent with two tools, written once in each of several frameworks.

Usage:
    live_clients.py CLIENT QUESTION...

CLIENT is a key of CLIENTS. The questions are the turns of one chat, and each answer is printed. OPENAI_BASE_URL names
the model server. Apart from their telemetry, the frameworks have their default settings.
"""

import asyncio
import os
import sys
from functools import partial

os.environ["CREWAI_DISABLE_TELEMETRY"] = "true"
os.environ["CREWAI_DISABLE_VERSION_CHECK"] = "true"
os.environ["CREWAI_TRACING_ENABLED"] = "false"
os.environ["HF_HUB_OFFLINE"] = "1"
os.environ["LITELLM_LOCAL_MODEL_COST_MAP"] = "true"
os.environ["OPENAI_AGENTS_DISABLE_TRACING"] = "1"
os.environ["OTEL_SDK_DISABLED"] = "true"

MODEL = "shop-a"
INSTRUCTIONS = "You are the support agent of a shop."
DEPOT_INSTRUCTIONS = "You run the depot of a shop."


def get_price(sku: str) -> str:
    """Look up the price of an item.

    Args:
        sku: The item.
    """
    return "49.90 euros"


def get_stock(sku: str) -> str:
    """Look up how many of an item are left.

    Args:
        sku: The item.
    """
    return "4 on the shelf"


def run_smolagents(agent_class, questions):
    import smolagents

    tools = [smolagents.tool(get_price), smolagents.tool(get_stock)]
    agent = getattr(smolagents, agent_class)(tools=tools, model=smolagents.OpenAIModel(MODEL), verbosity_level=0)
    for question in questions:
        print(agent.run(question, reset=False))


def run_crewai(questions, function_calling):
    from crewai import LLM, Agent, Crew, Task
    from crewai.tools import tool

    llm = LLM(model=MODEL, provider="openai")
    if not function_calling:
        type(llm).supports_function_calling = lambda _: False
    tools = [tool(get_price), tool(get_stock)]
    agent = Agent(role="Support", goal="Help the customer.", backstory=INSTRUCTIONS, llm=llm, tools=tools)
    tasks = [Task(description=question, expected_output="One sentence.", agent=agent) for question in questions]
    print(Crew(agents=[agent], tasks=tasks).kickoff())


def run_openai_agents(questions, stored=False, websocket=False):
    """The first agent hands off to the second. If responses are stored, each request names the previous one."""
    from agents import Agent, OpenAIProvider, Runner, function_tool

    async def chat():
        provider = OpenAIProvider(use_responses_websocket=websocket)
        model = provider.get_model(MODEL)
        depot = Agent("depot", model=model, instructions=DEPOT_INSTRUCTIONS, tools=[function_tool(get_stock)])
        agent = Agent("shop", model=model, instructions=INSTRUCTIONS, tools=[function_tool(get_price)])
        agent.handoffs.append(depot)
        history, previous_id = [], None
        for question in questions:
            items = [*history, {"role": "user", "content": question}]
            result = await Runner.run(agent, items, previous_response_id=previous_id, auto_previous_response_id=stored)
            print(result.final_output)
            agent = result.last_agent
            if stored:
                previous_id = result.last_response_id
            else:
                history = result.to_input_list()
        await provider.aclose()

    asyncio.run(chat())


def run_strands(questions):
    from strands import Agent, tool
    from strands.models.openai import OpenAIModel

    agent = Agent(OpenAIModel(model_id=MODEL), system_prompt=INSTRUCTIONS, tools=[tool(get_price), tool(get_stock)])
    for question in questions:
        agent(question)


def run_adk(questions, transfer):
    from google.adk import Agent
    from google.adk.models.lite_llm import LiteLlm
    from google.adk.runners import InMemoryRunner

    new_agent = partial(Agent, model=LiteLlm("openai/" + MODEL))
    if transfer:
        depot = new_agent(name="depot", instruction=DEPOT_INSTRUCTIONS, tools=[get_stock])
        agent = new_agent(name="shop", instruction=INSTRUCTIONS, tools=[get_price], sub_agents=[depot])
    else:
        agent = new_agent(name="shop", instruction=INSTRUCTIONS, tools=[get_price, get_stock])
    asyncio.run(InMemoryRunner(agent).run_debug(questions))


CLIENTS = {
    "smolagents-code": partial(run_smolagents, "CodeAgent"),
    "smolagents-tools": partial(run_smolagents, "ToolCallingAgent"),
    "crewai": partial(run_crewai, function_calling=True),
    "crewai-react": partial(run_crewai, function_calling=False),
    "agents-sdk": run_openai_agents,
    "agents-sdk-stored": partial(run_openai_agents, stored=True),
    "agents-sdk-websocket": partial(run_openai_agents, websocket=True),
    "strands": run_strands,
    "adk": partial(run_adk, transfer=False),
    "adk-transfer": partial(run_adk, transfer=True),
}

CLIENTS[sys.argv[1]](sys.argv[2:])
