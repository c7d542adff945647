# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The samples of TestRedactedValuesAreInNoFile. They have the fields of redactionSample, and each body is a template
# with the functions of planter. "~" and a line break join two lines, and "<CR>" is a carriage return.

- name: openai-chat/tools
  path: /v1/chat/completions
  messages: 5
  turns:
    - request: |
        {"model":"m","tools":[{"type":"function","function":{{template "tool" "parameters"}}}],"messages":[~
        {"role":"system","content":{{text 1}}},{"role":"user","content":{{text 2}}}]}
      response: |
        {"id":"a{{instance}}","choices":[{"index":0,"finish_reason":"tool_calls","message":{"role":"assistant",~
        "reasoning_content":{{text 3}},"tool_calls":[{"id":"c{{instance}}","type":"function",~
        "function":{"name":"log_in","arguments":{{quote (object 1)}}}}]}}]}
    - request: |
        {"model":"m","tools":[{"type":"function","function":{{template "tool" "parameters"}}}],"messages":[~
        {"role":"system","content":{{text 1}}},{"role":"user","content":{{text 2}}},~
        {"role":"assistant","tool_calls":[{"id":"c{{instance}}","type":"function",~
        "function":{"name":"log_in","arguments":{{quote (object 1)}}}}]},~
        {"role":"tool","tool_call_id":"c{{instance}}","content":{{quote (object 2)}}}]}
      response: |
        {{range cut (prose 4)}}data: {"choices":[{"index":0,"delta":{"reasoning_content":{{quote .}}}}]}

        {{end}}{{range cut (prose 5)}}data: {"choices":[{"index":0,"delta":{"content":{{quote .}}},~
        "logprobs":{"content":[{"token":{{quote .}},"logprob":-0.5}]}}]}

        {{end}}data: {"choices":[{"index":0,"delta":{},"finish_reason":"stop"}]}

        data: [DONE]

- name: openai-chat/streamed-call
  path: /v1/chat/completions
  messages: 2
  turns:
    - request: |
        {"model":"m","tools":[{"type":"function","function":{{template "tool" "parameters"}}}],~
        "messages":[{"role":"user","content":[{"type":"text","text":{{text 1}}}]}]}
      response: |
        data: {"choices":[{"index":0,"delta":{"tool_calls":[{"index":0,"id":"c1","function":{"name":"log_in"}}]}}]}

        {{range cut (object 1)}}data: {"choices":[{"index":0,"delta":{"tool_calls":[~
        {"index":0,"function":{"arguments":{{quote .}}}}]}}]}

        {{end}}data: {"choices":[{"index":0,"delta":{},"finish_reason":"tool_calls"}]}

- name: openai-chat/completion
  path: /v1/completions
  turns:
    - request: '{"model":"m","prompt":[{{text 1}},{{text 2}}],"suffix":{{text 3}}}'
      response: |
        {{range cut (prose 4)}}data: {"choices":[{"index":0,"text":{{quote .}},"logprobs":{"tokens":[{{quote .}}]}}]}

        {{end}}data: {"choices":[{"index":0,"text":"","finish_reason":"stop"}]}

- name: openai-chat/error
  path: /v1/chat/completions
  status: 400
  turns:
    - request: '{"model":"m","messages":[{"role":"user","content":"My passcode: {{word 1}}"}]}'
      response: '{"error":{"type":"BadRequestError","message":"Cannot read {{word 1}}"}}'
      echoes: true
    - request: '{"model":"m","messages":[{"role":"user","content":"Hi"}]}'
      response: '{"error":{"type":"BadRequestError","message":{{text 1}}}}'

- name: openai-responses/tools
  path: /v1/responses
  messages: 5
  turns:
    - request: |
        {"model":"m","instructions":{{text 1}},"input":[{"role":"user","content":{{text 2}}}],~
        "tools":[{"type":"function",{{template "toolFields" "parameters"}}}]}
      response: |
        {"object":"response","id":"resp_a{{instance}}","status":"completed","instructions":{{text 1}},"output":[~
        {"type":"reasoning","summary":[{"type":"summary_text","text":{{text 3}}}]},~
        {"type":"function_call","call_id":"c{{instance}}","name":"log_in","arguments":{{quote (object 1)}}}]}
    - request: |
        {"model":"m","instructions":{{text 1}},"previous_response_id":"resp_a{{instance}}",~
        "tools":[{"type":"function",{{template "toolFields" "parameters"}}}],~
        "input":[{"type":"function_call_output","call_id":"c{{instance}}","output":{{quote (object 2)}}}]}
      response: |
        {{range cut (prose 4)}}event: response.output_text.delta
        data: {"type":"response.output_text.delta","output_index":0,"content_index":0,"delta":{{quote .}}}

        {{end}}event: response.output_text.done
        data: {"type":"response.output_text.done","output_index":0,"content_index":0,"text":{{text 4}}}

        event: response.completed
        data: {"type":"response.completed","response":{"object":"response","id":"resp_b{{instance}}",~
        "status":"completed","output":[{"type":"message","role":"assistant",~
        "content":[{"type":"output_text","text":{{text 4}}}]}]}}

- name: anthropic/tools
  path: /v1/messages
  messages: 5
  turns:
    - request: |
        {"model":"m","max_tokens":9,"system":{{text 1}},"tools":[{{template "tool" "input_schema"}}],~
        "messages":[{"role":"user","content":{{text 2}}}]}
      response: |
        data: {"type":"message_start","message":{"type":"message","role":"assistant","content":[]}}

        data: {"type":"content_block_start","index":0,"content_block":{"type":"thinking","thinking":""}}

        {{range cut (prose 3)}}data: {"type":"content_block_delta","index":0,~
        "delta":{"type":"thinking_delta","thinking":{{quote .}}}}

        {{end}}data: {"type":"content_block_start","index":1,~
        "content_block":{"type":"tool_use","id":"c{{instance}}","name":"log_in","input":{}}}

        {{range cut (object 1)}}data: {"type":"content_block_delta","index":1,~
        "delta":{"type":"input_json_delta","partial_json":{{quote .}}}}

        {{end}}data: {"type":"message_delta","delta":{"stop_reason":"tool_use"},"usage":{"output_tokens":9}}

        data: {"type":"message_stop"}

    - request: |
        {"model":"m","max_tokens":9,"system":{{text 1}},"tools":[{{template "tool" "input_schema"}}],~
        "messages":[{"role":"user","content":{{text 2}}},{"role":"assistant","content":[~
        {"type":"thinking","thinking":{{text 3}}},~
        {"type":"tool_use","id":"c{{instance}}","name":"log_in","input":{{object 1}}}]},{"role":"user","content":[~
        {"type":"tool_result","tool_use_id":"c{{instance}}","content":[{"type":"text","text":{{quote (object 2)}}}]}]}]}
      response: '{"type":"message","content":[{"type":"text","text":{{text 4}}}],"stop_reason":"end_turn"}'

- name: gemini/tools
  path: /v1beta/models/m:streamGenerateContent
  messages: 5
  turns:
    - request: |
        {"systemInstruction":{"parts":[{"text":{{text 1}}}]},~
        "tools":[{"functionDeclarations":[{{template "tool" "parameters"}}]}],~
        "contents":[{"role":"user","parts":[{"text":{{text 2}}}]}]}
      response: |
        [{{range cut (prose 3)}}{"candidates":[{"content":{"role":"model","parts":[{"text":{{quote .}}}]}}]},{{end}}~
        {"candidates":[{"content":{"role":"model","parts":[{"functionCall":{"name":"log_in","args":{{object 1}}}}]},~
        "finishReason":"STOP"}]}]
    - request: |
        {"systemInstruction":{"parts":[{"text":{{text 1}}}]},~
        "tools":[{"functionDeclarations":[{{template "tool" "parameters"}}]}],~
        "contents":[{"role":"user","parts":[{"text":{{text 2}}}]},~
        {{range cut (prose 3)}}{"role":"model","parts":[{"text":{{quote .}}}]},{{end}}~
        {"role":"model","parts":[{"functionCall":{"name":"log_in","args":{{object 1}}}}]},~
        {"role":"user","parts":[{"functionResponse":{"name":"log_in","response":{{object 2}}}}]}]}
      response: |
        {{range cut (prose 4)}}data: {"candidates":[{"content":{"role":"model","parts":[{"text":{{quote .}}}]}}]}

        {{end}}data: {"candidates":[{"content":{"role":"model","parts":[{"text":""}]},"finishReason":"STOP"}]}

- name: ollama/tools
  path: /api/chat
  messages: 4
  turns:
    - request: |
        {"model":"m","tools":[{"type":"function","function":{{template "tool" "parameters"}}}],~
        "messages":[{"role":"user","content":{{text 1}}}]}
      response: |
        {"model":"m","message":{"role":"assistant","content":"","thinking":{{text 2}},~
        "tool_calls":[{"function":{"name":"log_in","arguments":{{object 1}}}}]},"done":true,"done_reason":"stop"}
    - request: |
        {"model":"m","tools":[{"type":"function","function":{{template "tool" "parameters"}}}],~
        "messages":[{"role":"user","content":{{text 1}}},~
        {"role":"assistant","tool_calls":[{"function":{"name":"log_in","arguments":{{object 1}}}}]},~
        {"role":"tool","tool_name":"log_in","content":{{quote (object 2)}}}]}
      response: |
        {{range cut (prose 3)}}{"model":"m","message":{"role":"assistant","content":{{quote .}}},"done":false}
        {{end}}{"model":"m","message":{"role":"assistant","content":""},"done":true,"done_reason":"stop"}

- name: ollama/generate
  path: /api/generate
  turns:
    - request: '{"model":"m","prompt":{{text 1}},"context":[{{number 1}}]}'
      response: |
        {{range cut (prose 2)}}{"model":"m","response":{{quote .}},"done":false}
        {{end}}{"model":"m","response":"","done":true,"done_reason":"stop","context":[{{number 1}},{{number 2}}]}

- name: llamacpp/completion
  path: /completion
  turns:
    - request: '{"prompt":{{text 1}}}'
      response: |
        {{range cut (prose 2)}}data: {"index":0,"content":{{quote .}},"tokens":[{{number 1}}],"stop":false}

        {{end}}data: {"index":0,"content":"","stop":true,"stop_type":"eos","prompt":{{text 1}},"tokens_predicted":2}

- name: openai-embeddings/texts
  path: /v1/embeddings
  turns:
    - request: '{"model":"m","input":[{{text 1}},{{text 2}}]}'
      response: '{"object":"list","data":[{"embedding":[0.5]},{"embedding":[0.25]}]}'
    - request: '{"model":"m","input":[[{{number 1}}]]}'
      response: '{"object":"list","data":[{"embedding":[0.5]}]}'

- name: kserve-forecast/names
  path: /v1/timeseries/forecast
  turns:
    - request: '{"model":"m","inputs":[{"name":{{text 1}},"series":[1,2]}]}'
      response: '{"outputs":[{"type":"time_series_forecast","content":[{"name":{{text 2}},"mean_forecast":[3]}]}]}'

- name: openai-audio/transcription
  path: /v1/audio/transcriptions
  type: multipart/form-data; boundary=b
  turns:
    - request: &audioForm |
        --b<CR>
        Content-Disposition: form-data; name="prompt"<CR>
        <CR>
        {{prose 1}}<CR>
        --b<CR>
        Content-Disposition: form-data; name="pin"<CR>
        <CR>
        {{number 1}}<CR>
        --b<CR>
        Content-Disposition: form-data; name="file"; filename="call.wav"<CR>
        <CR>
        RIFF{{int64 "255"}}<CR>
        --b--<CR>
      response: '{"text":{{text 2}},"words":[{{range cut (prose 2)}}{"word":{{quote .}}},{{end}}{"word":"."}]}'
    - request: *audioForm
      response: |
        {{range cut (prose 3)}}data: {"type":"transcript.text.delta","delta":{{quote .}}}

        {{end}}data: {"type":"transcript.text.done","text":{{text 3}}}

- name: mcp/call
  path: /mcp
  turns:
    - request: '{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"log_in","arguments":{{object 1}}}}'
      response: |
        data: {"jsonrpc":"2.0","method":"notifications/progress","params":{"message":{{text 1}}}}

        data: {"jsonrpc":"2.0","id":1,"result":{"content":[{"type":"text","text":{{quote (object 2)}}}],~
        "structuredContent":{{object 2}}}}

    - request: '{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"f","arguments":{"pin":"{{word 1}}"}}}'
      response: '{"jsonrpc":"2.0","id":1,"result":{"isError":true,"content":[{"type":"text","text":"No {{word 1}}"}]}}'
      echoes: true

- name: a2a/stream
  path: /
  turns:
    - request: |
        {"jsonrpc":"2.0","id":1,"method":"message/stream","params":{"message":{"role":"user","parts":[~
        {{range cut (prose 1)}}{"kind":"text","text":{{quote .}}},{{end}}{"kind":"data","data":{{object 1}}},~
        {"kind":"file","file":{"mimeType":"text/plain","bytes":"{{base64 (prose 2)}}"}}]}}}
      response: |
        {{range cut (prose 3)}}data: {"jsonrpc":"2.0","id":1,"result":{"kind":"artifact-update","append":true,~
        "artifact":{"artifactId":"a","parts":[{"kind":"text","text":{{quote .}}}]}}}

        {{end}}data: {"jsonrpc":"2.0","id":1,"result":{"kind":"status-update","status":{"state":"completed"}}}

- name: jsonrpc/call
  path: /rpc
  turns:
    - request: '{"jsonrpc":"2.0","id":1,"method":"classify","params":[{{text 1}},{{object 1}}]}'
      response: '{"jsonrpc":"2.0","id":1,"result":{{object 2}}}'

- name: kserve-v1/rows
  path: /v1/models/m:predict
  rows: 2
  turns:
    - request: |
        {"instances":[{"age":41,"pin":{{number 1}},"note":{{text 1}}},{"age":52,"pin":{{number 2}},"note":{{text 2}}}]}
      response: '{"predictions":[{"score":0.5,"passcode":"{{word 1}}"},{"score":0.25,"passcode":"{{word 2}}"}]}'

- name: kserve-v1/columns
  path: /v1/models/m:predict
  rows: 2
  turns:
    - request: '{"inputs":{"age":[41,52],"pin":[{{number 1}},{{number 2}}],"note":[{{text 1}},{{text 2}}]}}'
      response: &predictions '{"predictions":[0.5,0.25]}'

- name: kserve-v1/b64
  path: /v1/models/m:predict
  turns:
    - request: '{"instances":[{"b64":"{{base64 (prose 1)}}"},{"b64":"{{base64 (object 1)}}"}]}'
      response: *predictions

- name: kserve-v1/feature-names
  path: /v1/models/m:predict
  features: age,pin
  rows: 2
  turns:
    - request: '{"instances":[[41,{{number 1}}],[52,{{number 2}}]]}'
      response: *predictions

- name: open-inference/json
  path: /v2/models/m/infer
  rows: 2
  turns:
    - request: |
        {"inputs":[{"name":"age","datatype":"INT64","shape":[2],"data":[41,52]},~
        {"name":"pin","datatype":"INT64","shape":[2,1],"data":[[{{number 1}}],[{{number 2}}]]},~
        {"name":"note","datatype":"BYTES","shape":[2],"data":[{{text 1}},{{text 2}}]}]}
      response: &outputs '{"outputs":[{"name":"score","datatype":"FP32","shape":[2],"data":[0.5,0.25]}]}'

- name: open-inference/binary
  path: /v2/models/m/infer
  type: application/octet-stream
  rows: 2
  turns:
    - request: |-
        {{$notes := print (element (prose 1)) (element (prose 2))}}{"inputs":[~
        {"name":"pin","datatype":"INT64","shape":[2],"parameters":{"binary_data_size":16}},~
        {"name":"city","datatype":"BYTES","shape":[2],"data":["Bonn","Ulm"]},~
        {"name":"note","datatype":"BYTES","shape":[2],"parameters":{"binary_data_size":{{len $notes}}}},~
        {"name":"age","datatype":"FP32","shape":[2],"parameters":{"binary_data_size":8}}]}~
        {{int64 (number 1) (number 2)}}{{$notes}}{{fp32 "41" "52"}}
      response: |-
        {"outputs":[{"name":"new_pin","datatype":"FP64","shape":[2],"parameters":{"binary_data_size":16}},~
        {"name":"score","datatype":"FP32","shape":[2],"parameters":{"binary_data_size":8}}]}~
        {{fp64 (number 3) (number 4)}}{{fp32 "1" "2"}}

- name: open-inference/binary-feature-names
  path: /v2/models/m/infer
  type: application/octet-stream
  features: age,pin
  rows: 2
  turns:
    - request: |-
        {"inputs":[{"name":"x","datatype":"INT64","shape":[2,2],"parameters":{"binary_data_size":32}}]}~
        {{int64 "41" (number 1) "52" (number 2)}}
      response: *outputs

- name: open-inference/grpc-raw
  path: /inference.GRPCInferenceService/ModelInfer
  type: application/protobuf
  rows: 2
  turns:
    - request: |-
        {{field 1 "m"}}~
        {{field 5 (field 1 "pin") (field 2 "INT64") (field 3 (varint "2"))}}~
        {{field 5 (field 1 "note") (field 2 "BYTES") (field 3 (varint "2"))}}~
        {{field 5 (field 1 "age") (field 2 "FP32") (field 3 (varint "2"))}}{{field 6 (field 1 "score")}}~
        {{field 7 (int64 (number 1) (number 2))}}{{field 7 (element (prose 1)) (element (prose 2))}}~
        {{field 7 (fp32 "41" "52")}}
      response: |-
        {{field 1 "m"}}{{field 5 (field 1 "new_pin") (field 2 "FP64") (field 3 (varint "2"))}}~
        {{field 5 (field 1 "score") (field 2 "FP32") (field 3 (varint "2"))}}~
        {{field 6 (fp64 (number 3) (number 4))}}{{field 6 (fp32 "1" "2")}}

- name: open-inference/grpc-typed
  path: /inference.GRPCInferenceService/ModelInfer
  type: application/protobuf
  rows: 2
  turns:
    - request: |-
        {{field 1 "m"}}{{$shape := field 3 (varint "2")}}~
        {{field 5 (field 1 "pin") (field 2 "INT64") $shape (field 5 (field 3 (varint (number 1) (number 2))))}}~
        {{field 5 (field 1 "note") (field 2 "BYTES") $shape (field 5 (field 8 (prose 1)) (field 8 (prose 2)))}}~
        {{field 5 (field 1 "age") (field 2 "FP32") $shape (field 5 (field 6 (fp32 "41" "52")))}}
      response: &typedOutputs |-
        {{field 5 (field 1 "score") (field 2 "FP32") (field 3 (varint "2")) (field 5 (field 6 (fp32 "1" "2")))}}

- name: open-inference/grpc-feature-names
  path: /inference.GRPCInferenceService/ModelInfer
  type: application/protobuf
  features: age,pin
  rows: 2
  turns:
    - request: |-
        {{$contents := field 5 (field 7 (fp64 "41" (number 1) "52" (number 2)))}}~
        {{field 1 "m"}}{{field 5 (field 1 "x") (field 2 "FP64") (field 3 (varint "2" "2")) $contents}}
      response: *typedOutputs

- name: open-inference/grpc-stream
  path: /inference.GRPCInferenceService/ModelStreamInfer
  type: application/grpc
  turns:
    - request: &streamRequest |-
        {{$input := field 5 (field 1 "text_input") (field 2 "BYTES") (field 3 (varint "1"))}}~
        {{frame (field 1 "m") $input (field 7 (element (prose 1)))}}
      response: |-
        {{$output := field 5 (field 1 "text_output") (field 2 "BYTES") (field 3 (varint "1"))}}~
        {{range cut (prose 2)}}{{frame (field 2 (field 1 "m") (field 3 "q") $output (field 6 (element .)))}}{{end}}
    - request: *streamRequest
      response: '{{frame (field 1 (prose 3)) (field 2 (field 3 "q"))}}'

- name: open-inference/generate
  path: /v2/models/m/generate_stream
  turns:
    - request: '{"text_input":{{text 1}}}'
      response: |
        {{range cut (prose 2)}}data: {"model_name":"m","text_output":{{quote .}}}

        {{end}}

- name: mlflow/split
  path: /invocations
  rows: 2
  turns:
    - request: |
        {"dataframe_split":{"columns":["age","pin","note"],~
        "data":[[41,{{number 1}},{{text 1}}],[52,{{number 2}},{{text 2}}]]}}
      response: *predictions

- name: mlflow/records
  path: /invocations
  rows: 2
  turns:
    - request: '{"dataframe_records":[{"age":41,"passcode":"{{word 1}}"},{"age":52,"passcode":"{{word 2}}"}]}'
      response: *predictions

- name: csv/header
  path: /invocations
  type: text/csv
  rows: 2
  turns:
    - request: |
        age,pin,note
        41,{{number 1}},"{{prose 1}}"
        52,{{number 2}},"{{prose 2}}"
      response: *predictions

- name: csv/feature-names
  path: /invocations
  type: text/csv
  features: age,pin
  rows: 2
  turns:
    - request: |
        41,{{number 1}}
        52,{{number 2}}
      response: *predictions

- name: generic/fastapi
  path: /predict
  rows: 1
  turns:
    - request: '{"age":41,"passcode":"{{word 1}}","pin":{{number 1}},"note":{{text 1}}}'
      response: '{"score":0.5}'

- name: generic/fastapi-error
  path: /predict
  status: 422
  rows: 1
  turns:
    - request: '{"age":41,"pin":"{{word 1}}"}'
      response: '{"detail":[{"type":"int_parsing","loc":["body","pin"],"input":"{{word 1}}"}]}'
      echoes: true

- name: generic/form
  path: /predict
  type: application/x-www-form-urlencoded
  turns:
    - request: 'age=41&passcode={{word 1}}&note={{urlquery (prose 1)}}'
      response: '{{prose 2}}'

- name: generic/text
  path: /generate
  type: text/plain
  turns:
    - request: '{{prose 1}}'
      response: |
        {{range cut (prose 2)}}data: {"token":{"id":{{number 1}},"text":{{quote .}},"logprob":-0.5,"special":false}}

        {{end}}
