# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Holds a chat of five turns as one user, with a photo in the second.

Usage: photo_chat.py pydantic-ai|langchain BASE_URL USER JPEG_FILE
"""

import base64
import pathlib
import sys

QUESTIONS = ["My kettle leaks.", "Can you see the crack?", "Is it safe?", "Can it be mended?", "Please replace it."]
PHOTO_TURN = 1


def chat_with_pydantic_ai(base_url, user, photo):
    from pydantic_ai import Agent, BinaryContent
    from pydantic_ai.models.openai import OpenAIChatModel
    from pydantic_ai.providers.openai import OpenAIProvider

    model = OpenAIChatModel("support", provider=OpenAIProvider(base_url=base_url, api_key="unused"))
    agent = Agent(model, model_settings={"openai_user": user})
    history = []
    for turn, question in enumerate(QUESTIONS):
        prompt = [question, BinaryContent(photo, media_type="image/jpeg")] if turn == PHOTO_TURN else question
        history = agent.run_sync(prompt, message_history=history).all_messages()


def chat_with_langchain(base_url, user, photo):
    from langchain_core.messages import HumanMessage
    from langchain_openai import ChatOpenAI

    model = ChatOpenAI(model="support", base_url=base_url, api_key="unused")
    image = {"type": "image", "base64": base64.b64encode(photo).decode(), "mime_type": "image/jpeg"}
    history = []
    for turn, question in enumerate(QUESTIONS):
        history.append(HumanMessage([{"type": "text", "text": question}, image] if turn == PHOTO_TURN else question))
        history.append(model.invoke(history, user=user))


if __name__ == "__main__":
    client, base_url, user, photo_path = sys.argv[1:]
    chat = {"pydantic-ai": chat_with_pydantic_ai, "langchain": chat_with_langchain}[client]
    chat(base_url, user, pathlib.Path(photo_path).read_bytes())
