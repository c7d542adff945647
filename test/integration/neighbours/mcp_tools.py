# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""A server and a client that use the Python SDK of the Model Context Protocol.

Usage:
    mcp_tools.py                        Serve two tools, and print the server's URL.
    mcp_tools.py URL legacy|2026-07-28  Call both tools with that protocol version, and print the results.
"""

import asyncio
import socket
import sys

import uvicorn
from mcp.client.client import Client
from mcp.server.mcpserver import MCPServer

server = MCPServer("tools")


@server.tool()
def add(a: int, b: int) -> int:
    return a + b


@server.tool()
def delete(name: str) -> str:
    raise ValueError("resource is in use")


def serve():
    listener = socket.create_server(("127.0.0.1", 0))
    print("http://%s:%d" % listener.getsockname(), flush=True)
    uvicorn.Server(uvicorn.Config(server.streamable_http_app())).run([listener])


async def call_tools(url, protocol):
    async with Client(url, mode=protocol) as client:
        add_result = await client.call_tool("add", {"a": 1, "b": 2})
        delete_result = await client.call_tool("delete", {"name": "my-resource"})
        print(add_result.content[0].text, delete_result.is_error)


if len(sys.argv) > 1:
    asyncio.run(call_tools(*sys.argv[1:]))
else:
    serve()
