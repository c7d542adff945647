# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""A scripted server of the Responses API, over WebSocket and HTTP, on uvicorn.

Usage:
    responses_server.py deflate|plain

With "deflate", it accepts permessage-deflate. It prints its URL. GET /usage returns the tokens that it has counted.

The model calls the tool get_price once if it has that, and otherwise repeats the last input. It rejects the model
"missing", and breaks off if the input is "Crash.". Equal requests get equal responses, IDs included.
"""

import hashlib
import json
import socket
import sys
from collections import Counter

import uvicorn
from starlette.applications import Starlette
from starlette.responses import JSONResponse, StreamingResponse
from starlette.routing import Route, WebSocketRoute

WEBSOCKET_FIELDS = {"type", "stream_id", "generate"}

total_usage = Counter()


def error_event(error_type, message, **fields):
    return {"type": "error", "error": {"type": error_type, "code": None, "message": message}, **fields}


def last_text(request):
    """Returns the text of the last input item."""
    if isinstance(request["input"], str):
        return request["input"]
    item = request["input"][-1]
    content = item.get("output") or item["content"]
    return content if isinstance(content, str) else content[-1]["text"]


def item_events(request, suffix):
    """Yields the events of the only output item, and returns that item."""
    text = last_text(request)
    has_tool = any(tool.get("name") == "get_price" for tool in request.get("tools", []))
    position = {"item_id": "item_" + suffix, "output_index": 0}
    item = {"id": position["item_id"], "status": "completed"}

    if has_tool and text.endswith("?"):
        item |= {"type": "function_call", "call_id": "call_" + suffix, "name": "get_price"}
        yield {"type": "response.output_item.added", "output_index": 0, "item": item | {"arguments": ""}}
        item["arguments"] = '{"sku":"KET-7"}'
        yield {"type": "response.function_call_arguments.delta", "delta": item["arguments"], **position}
    else:
        item |= {"type": "message", "role": "assistant"}
        yield {"type": "response.output_item.added", "output_index": 0, "item": item | {"content": []}}
        words = ["I", " read:", *(" " + word for word in text.split())]
        for word in words:
            yield {"type": "response.output_text.delta", "content_index": 0, "delta": word, "logprobs": [], **position}
        item["content"] = [{"type": "output_text", "text": "".join(words), "annotations": []}]
    return item


def response_events(request):
    """Yields the events that answer a request."""
    if request["model"] == "missing":
        yield error_event("invalid_request_error", "The model does not exist.", status=404)
        return

    encoded = json.dumps(request)
    suffix = hashlib.sha256(encoded.encode()).hexdigest()[:24]
    response = {"id": "resp_" + suffix, "object": "response", "created_at": 1, "model": request["model"], "output": []}
    yield {"type": "response.created", "response": response | {"status": "in_progress"}}

    usage = {"input_tokens": len(encoded) // 4, "output_tokens": 0}
    if request.get("generate", True):
        item = yield from item_events(request, suffix)
        if last_text(request) == "Crash.":
            yield error_event("server_error", "The model crashed.")
            return
        yield {"type": "response.output_item.done", "output_index": 0, "item": item}
        response["output"] = [item]
        usage["output_tokens"] = len(json.dumps(item)) // 4

    total_usage.update(usage)
    usage["total_tokens"] = sum(usage.values())
    yield {"type": "response.completed", "response": response | {"status": "completed", "usage": usage}}


async def serve_websocket(websocket):
    await websocket.accept()
    async for request in websocket.iter_json():
        lane = {"stream_id": request["stream_id"]} if "stream_id" in request else {}
        for number, event in enumerate(response_events(request)):
            # A rejection is not part of a response's stream.
            position = {} if "status" in event else {"sequence_number": number}
            await websocket.send_json(event | lane | position)


async def serve_http(http_request):
    request = await http_request.json()
    if unknown := WEBSOCKET_FIELDS & request.keys():
        return JSONResponse(error_event("invalid_request_error", f"Unknown parameters: {unknown}"), 400)
    events = list(response_events(request))
    if not request.get("stream"):
        return JSONResponse(events[-1].get("response", events[-1]))
    return StreamingResponse((f"data: {json.dumps(event)}\n\n" for event in events), media_type="text/event-stream")


async def serve_usage(_):
    return JSONResponse(total_usage)


app = Starlette(
    routes=[
        WebSocketRoute("/v1/responses", serve_websocket),
        Route("/v1/responses", serve_http, methods=["POST"]),
        Route("/usage", serve_usage),
    ]
)
listener = socket.create_server(("127.0.0.1", 0))
print(f"http://127.0.0.1:{listener.getsockname()[1]}", flush=True)
config = uvicorn.Config(app, log_level="warning", ws_per_message_deflate=sys.argv[1] == "deflate")
uvicorn.Server(config).run(sockets=[listener])
