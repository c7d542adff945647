// Copyright 2026 The Sidenote Authors
// SPDX-License-Identifier: Apache-2.0

// A chat in Vercel's AI SDK with its default settings, with which earlier answers are sent as item_reference.
//
// Usage: live_clients.mjs vercel-chat|vercel-tools QUESTION...
//
// The questions are the turns of one chat, and each answer is printed. OPENAI_BASE_URL names the model server.

import { createRequire } from 'node:module'

// Unlike import, require finds the packages on NODE_PATH.
const require = createRequire(import.meta.url)
const { openai } = require('@ai-sdk/openai')
const { generateText, jsonSchema, stepCountIs, streamText } = require('ai')

const [client, ...questions] = process.argv.slice(2)
const inputSchema = jsonSchema({ type: 'object', properties: { sku: { type: 'string' } }, required: ['sku'] })
const tools = {
  get_price: { description: 'Look up the price of an item.', inputSchema, execute: () => '49.90 euros' },
  get_stock: { description: 'Look up how many of an item are left.', inputSchema, execute: () => '4 on the shelf' },
}

const messages = []
for (const question of questions) {
  messages.push({ role: 'user', content: question })
  const call = { model: openai('shop-a'), instructions: 'You are the support agent of a shop.', messages }
  const result =
    client === 'vercel-chat' ? streamText(call) : await generateText({ ...call, tools, stopWhen: stepCountIs(5) })
  console.log(await result.text)
  messages.push(...(await result.responseMessages))
}
