/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package shopmodel is a scripted stand-in for an LLM behind OpenAI's chat API. It plays the models of the demo and of
// test/integration/neighbours/shop_agents.py, because no model that is small enough for either calls tools reliably.
//
// One of the shop's catalogs returns prices in cents. The model "shop-a" refunds such a price as euros. The model
// "shop-b" notices that it exceeds the order's total. It also words one harmless answer differently.
package shopmodel

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// The names of the models.
const (
	Careless = "shop-a"
	Careful  = "shop-b"
	// Mini is an unlisted alias of Careless, so that the demo can give it another price.
	Mini = "shop-mini"
)

var orderNumber = regexp.MustCompile(`\d{4}`)

// Message is a message of a chat, or a delta of a stream.
type Message struct {
	Role       string     `json:"role,omitempty"`
	Reasoning  string     `json:"reasoning_content,omitempty"`
	Content    string     `json:"content,omitempty"`
	ToolCalls  []toolCall `json:"tool_calls,omitempty"`
	ToolCallID string     `json:"tool_call_id,omitempty"`
}

type toolCall struct {
	Index    int      `json:"index"`
	ID       string   `json:"id,omitempty"`
	Type     string   `json:"type,omitempty"`
	Function function `json:"function"`
}

type function struct {
	Name      string `json:"name,omitempty"`
	Arguments string `json:"arguments"`
}

// facts is what a model knows from the messages so far. The exported fields come from the tools' results.
type facts struct {
	question   string
	isFollowUp bool

	Item     string  `json:"item"`
	SKU      string  `json:"sku"`
	Total    float64 `json:"total"`
	Status   string  `json:"status"`
	Price    float64 `json:"price"`
	Refunded float64 `json:"refunded"`
	Rule     string  `json:"rule"`
}

func gatherFacts(messages []Message) facts {
	var known facts
	for _, m := range messages {
		switch m.Role {
		case "user":
			known.isFollowUp = known.question != ""
			known.question = m.Content
		case "tool":
			// Ignore tool results that are not JSON, such as the sub-agent's prose. The script does not need them.
			_ = json.Unmarshal([]byte(m.Content), &known)
		}
	}
	return known
}

// reply returns the next message of a model. It depends only on its arguments.
func reply(model string, messages []Message) Message {
	known := gatherFacts(messages)
	order := orderNumber.FindString(known.question)
	getOrder := function{"get_order", fmt.Sprintf(`{"order_id":%q}`, order)}
	task, subject, _ := strings.Cut(known.question, ": ")

	switch {
	case task == "Find":
		return Message{Content: fmt.Sprintf("We have a %s in stock.", subject)}
	case task == "Advertise":
		return Message{Content: fmt.Sprintf("Meet the %s: made to last, and at your door in two days.", subject)}
	case task == "Policy":
		return policyReply(known, order)
	case known.isFollowUp:
		return Message{Content: "Refunds reach your card within three to five working days."}
	case strings.Contains(known.question, "refund"):
		if known.Item != "" {
			return refundReply(model, known, order)
		}
		askPolicy := function{"ask_policy", fmt.Sprintf(`{"question":"Can damage in order %s be refunded?"}`, order)}
		return callTools(order, "I need the order and the policy, and can ask for both at once.", getOrder, askPolicy)
	case known.Status == "":
		return callTools(order, "The order's status will answer this.", getOrder)
	case model == Careful:
		return Message{Content: fmt.Sprintf("Good news: the %s you ordered is %s.", known.Item, known.Status)}
	default:
		return Message{Content: fmt.Sprintf("Your %s is %s.", known.Item, known.Status)}
	}
}

// policyReply returns the next message of the sub-agent that checks the refund policy.
func policyReply(known facts, order string) Message {
	if known.Rule == "" {
		return callTools(order, "The handbook should cover this.", function{"search_handbook", `{"query":"damaged"}`})
	}
	return Message{Content: "Yes. " + known.Rule}
}

func refundReply(model string, known facts, order string) Message {
	if known.Price == 0 {
		getPrice := function{"get_price", fmt.Sprintf(`{"sku":%q}`, known.SKU)}
		return callTools(order, "The policy refunds the item without shipping, so I need its price.", getPrice)
	}
	if known.Refunded != 0 {
		const apology = "I am sorry that your %s arrived damaged. I have refunded **€%.2f** to your card."
		return Message{Content: fmt.Sprintf(apology, known.Item, known.Refunded)}
	}

	amount := known.Price
	reasoning := "I have the price, and the policy allows a refund of it."
	if model == Careful && known.Price > known.Total {
		amount /= 100
		reasoning = "The price is higher than the total of the order, so it must be in cents."
	}
	issueRefund := function{"issue_refund", fmt.Sprintf(`{"order_id":%q,"amount":%g}`, order, amount)}
	return callTools(order, reasoning, issueRefund)
}

func callTools(order, reasoning string, functions ...function) Message {
	m := Message{Reasoning: reasoning}
	for i, f := range functions {
		id := "call_" + f.Name + "_" + order
		m.ToolCalls = append(m.ToolCalls, toolCall{Index: i, ID: id, Type: "function", Function: f})
	}
	return m
}
