//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

// What the user, the tools and the model say. The clients' scripts repeat the results of the tools.
const (
	shopQuestion  = "How much is the kettle, and is it in stock?"
	shopPrice     = "49.90 euros"
	shopStock     = "4 on the shelf"
	shopAnswer    = "It costs €49.90, and four are left."
	shopThanks    = "Thanks a lot."
	depotQuestion = "Count the kettles in the depot."
	depotAnswer   = "I counted four."
	kettle        = `{"sku":"KET-7"}`
)

// The steps and the calls that several clients share.
var (
	getPrice     = step{text: "I will look up the price.", tool: "get_price", arguments: kettle}
	getStock     = step{after: shopPrice, text: "Now the stock.", tool: "get_stock", arguments: kettle}
	askDepot     = step{after: shopPrice, text: "The depot knows the stock."}
	depotStock   = step{after: "You run the depot", tool: "get_stock", arguments: kettle}
	depotReplies = step{after: shopStock, text: depotAnswer}
	giveAnswer   = step{after: shopStock, text: shopAnswer}
	relayAnswer  = step{after: shopPrice + ".*" + depotAnswer, text: shopAnswer}
	sayGoodbye   = step{after: shopThanks, text: "You are welcome."}

	toolScript = []step{getPrice, getStock, giveAnswer, sayGoodbye}
	toolCalls  = []shownCall{{"get_price", shopPrice}, {"get_stock", shopStock}}

	handoffScript = []step{getPrice, askDepot.calling("transfer_to_depot", "{}"), depotStock, giveAnswer, sayGoodbye}
	handoffCalls  = []shownCall{{"get_price", shopPrice}, {"transfer_to_depot", "depot"}, {"get_stock", shopStock}}

	codexScript = []step{
		getPrice.calling("exec_command", `{"cmd":"cat price.txt"}`),
		{after: depotQuestion, tool: "exec_command", arguments: `{"cmd":"cat stock.txt"}`},
		depotReplies,
		askDepot.calling("multi_agent_v1.spawn_agent", `{"message":"`+depotQuestion+`"}`),
		{after: `agent_id\\":\\"([\w-]+)`, tool: "multi_agent_v1.wait_agent", arguments: `{"targets":["$1"]}`},
		relayAnswer,
	}
	codexCalls = []shownCall{{"exec_command", shopPrice}, {"spawn_agent", "agent_id"}, {"wait_agent", depotAnswer}}
)

var liveClients = []liveClient{
	{
		name: "vercel-chat", program: "node/bin/node",
		followUps: []string{"Is it made of steel?", shopThanks},
		script:    []step{{text: shopAnswer}, {after: "steel", text: "Yes, it is."}, sayGoodbye},
		wantTurns: 3, wantChats: 1,
	},
	{
		name: "vercel-tools", program: "node/bin/node", followUps: []string{shopThanks}, script: toolScript,
		wantTurns: 4, wantCalls: toolCalls, wantChats: 1,
	},
	{
		name: "smolagents-code", program: "smolagents/bin/python",
		script: []step{
			{text: "Thought: I will look up the price.\n<code>\nprint(get_price(sku='KET-7'))\n"},
			{after: shopPrice, text: "Thought: Now the stock.\n<code>\nprint(get_stock(sku='KET-7'))\n"},
			{after: shopStock, text: "Thought: I know both.\n<code>\nfinal_answer('" + shopAnswer + "')\n"},
		},
		wantTurns: 3, hasTextResults: true, wantChats: 3,
	},
	{
		name: "smolagents-tools", program: "smolagents/bin/python",
		script: []step{
			getPrice,
			getStock,
			{after: shopStock, tool: "final_answer", arguments: `{"answer":"` + shopAnswer + `"}`},
		},
		wantTurns: 3, wantChats: 3,
		wantCalls: []shownCall{toolCalls[0], toolCalls[1], {"final_answer", "None was recorded"}},
	},
	{
		name: "crewai", program: "crewai/bin/python", script: toolScript,
		wantTurns: 3, wantCalls: toolCalls, wantChats: 3,
	},
	{
		name: "crewai-react", program: "crewai/bin/python",
		script: []step{
			{text: "Thought: I will look up the price.\nAction: get_price\nAction Input: " + kettle},
			{after: shopPrice, text: "Thought: Now the stock.\nAction: get_stock\nAction Input: " + kettle},
			{after: shopStock, text: "Thought: I know both.\nFinal Answer: " + shopAnswer},
		},
		wantTurns: 3, hasTextResults: true, wantChats: 3,
	},
	{
		name: "agents-sdk", program: "openai/bin/python", followUps: []string{shopThanks}, script: handoffScript,
		wantTurns: 5, wantCalls: handoffCalls, wantChats: 2,
	},
	{
		name: "agents-sdk-stored", program: "openai/bin/python", followUps: []string{shopThanks}, script: handoffScript,
		wantTurns: 5, wantCalls: handoffCalls, wantChats: 2,
	},
	{
		name: "agents-sdk-websocket", program: "openai/bin/python", followUps: []string{shopThanks},
		script:    handoffScript,
		wantTurns: 5, wantCalls: handoffCalls, wantChats: 2,
	},
	{
		name: "strands", program: "strands/bin/python", followUps: []string{shopThanks}, script: toolScript,
		wantTurns: 4, wantCalls: toolCalls, wantChats: 1,
	},
	{
		name: "adk", program: "adk/bin/python", followUps: []string{shopThanks}, script: toolScript,
		wantTurns: 4, wantCalls: toolCalls, wantChats: 1,
	},
	{
		// ADK quotes the first agent's turns in a user message for the second agent, which so starts a conversation.
		name: "adk-transfer", program: "adk/bin/python", followUps: []string{shopThanks},
		script: []step{
			getPrice,
			askDepot.calling("transfer_to_agent", `{"agent_name":"depot"}`),
			depotStock,
			giveAnswer,
			sayGoodbye,
		},
		wantTurns: 3, wantUnlinked: 2, wantCalls: toolCalls[1:], wantChats: 2,
	},
	{
		name: "codex-http", program: "node/bin/codex", script: codexScript,
		wantTurns: 4, wantCalls: codexCalls, wantSubAgentTurns: 2, wantChats: 2,
	},
	{
		// Over WebSocket, each thread begins with a warm-up.
		name: "codex-websocket", program: "node/bin/codex", script: codexScript,
		wantTurns: 5, wantCalls: codexCalls, wantSubAgentTurns: 3, warmUps: 2, wantChats: 2,
	},
	{
		// With its own models, Codex has a custom tool that runs JavaScript, and a sub-agent inherits the history.
		// Its task is encrypted.
		name: "codex-default-model", program: "node/bin/codex",
		script: []step{
			getPrice.calling("functions.exec", `text(await tools.exec_command({cmd: "cat price.txt"}))`),
			askDepot.calling("collaboration.spawn_agent", `{"task_name":"depot","message":"`+depotQuestion+`"}`),
			{after: `task_name\\":\\"/root/depot`, tool: "collaboration.wait_agent", arguments: "{}"},
			relayAnswer,
			{
				after: `"recipient":"/root/depot"`,
				tool:  "functions.exec", arguments: `text(await tools.exec_command({cmd: "cat stock.txt"}))`,
			},
			depotReplies,
		},
		wantTurns: 5, wantSubAgentTurns: 3, warmUps: 2, wantChats: 1, encrypted: 2,
		wantCalls: []shownCall{{"exec", shopPrice}, {"spawn_agent", "/root/depot"}, {"wait_agent", "completed"}},
	},
	{
		// After the first result, Codex asks for a summary, without tools. The summary replaces the history.
		name: "codex-compaction", program: "node/bin/codex",
		script: []step{
			getPrice.calling("exec_command", `{"cmd":"cat price.txt"}`),
			{after: "The file says", text: shopAnswer},
			{after: "CONTEXT CHECKPOINT COMPACTION", text: "The file says " + shopPrice + "."},
		},
		wantTurns: 3, wantCalls: codexCalls[:1], wantChats: 3,
	},
	{
		// The first request asks for a title. A file is attached to the question.
		name: "opencode", program: "node/bin/opencode",
		script: []step{
			getPrice.calling("read", `{"filePath":"price.txt"}`),
			{after: depotQuestion, tool: "read", arguments: `{"filePath":"stock.txt"}`},
			depotReplies,
			askDepot.calling("task", `{"description":"Count","prompt":"`+depotQuestion+`","subagent_type":"general"}`),
			relayAnswer,
			{after: "You are a title generator", text: "Kettle price and stock"},
		},
		wantTurns: 4, wantSubAgentTurns: 2, wantChats: 3,
		wantCalls: []shownCall{{"read", shopPrice}, {"task", depotAnswer}},
	},
	{
		// The first request chooses a model. Nothing in it names the run.
		name: "gemini", program: "node/bin/gemini",
		script: []step{
			getPrice.calling("read_file", `{"file_path":"price.txt"}`),
			getStock.calling("read_file", `{"file_path":"stock.txt"}`),
			giveAnswer,
			{after: "Task Routing AI", text: `{"complexity_reasoning":"Two files.","complexity_score":10}`},
		},
		wantTurns: 3, wantUnlinked: 1, wantChats: 2,
		wantCalls: []shownCall{{"read_file", shopPrice}, {"read_file", shopStock}},
	},
	{
		// read_file needs an absolute path. The shell tool sometimes loses the output of a fast command.
		name: "qwen", program: "node/bin/qwen",
		script: []step{
			{after: `(/[\w./-]+/shop)\b`, tool: "read_file", arguments: `{"file_path":"$1/price.txt"}`},
			{after: `(/[\w./-]+/shop)\b.*` + shopPrice, tool: "read_file", arguments: `{"file_path":"$1/stock.txt"}`},
			giveAnswer,
		},
		wantTurns: 3, wantChats: 1,
		wantCalls: []shownCall{{"read_file", shopPrice}, {"read_file", shopStock}},
	},
}
