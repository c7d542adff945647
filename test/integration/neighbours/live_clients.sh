#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Asks a coding agent one question, without telemetry and update checks.
#
# Usage: live_clients.sh CLIENT QUESTION
#
# OPENAI_BASE_URL names the model server. HOME must be an empty directory: the settings and a project are written to it.
# The agent runs the model's commands without asking.

set -o errexit -o nounset -o pipefail

client=$1
question=$2

mkdir ~/{.codex,.gemini,.qwen,shop}
cd ~/shop
echo "49.90 euros" >price.txt
echo "4 on the shelf" >stock.txt
echo "The kettle is KET-7." >catalog.txt

# Usage: run_codex SETTING...
run_codex() {
  printf '%s\n' "$@" \
    'check_for_update_on_startup = false' \
    'analytics.enabled = false' \
    'feedback.enabled = false' \
    'features.plugins = false' >~/.codex/config.toml
  CODEX_API_KEY=unused exec codex exec --skip-git-repo-check --sandbox danger-full-access "${question}"
}

# Qwen Code is a fork of Gemini CLI, and has the same settings.
# Usage: print_gemini_settings AUTH_TYPE
print_gemini_settings() {
  cat <<END
{
  "general": {"enableAutoUpdate": false, "enableAutoUpdateNotification": false},
  "privacy": {"usageStatisticsEnabled": false},
  "security": {"auth": {"selectedType": "$1"}},
  "telemetry": {"enabled": false}
}
END
}

# With a custom provider, Codex uses HTTP.
codex_provider=(
  'model = "shop-a"'
  'model_provider = "sidenote"'
  "model_providers.sidenote = {name = 'Sidenote', base_url = '${OPENAI_BASE_URL}', env_key = 'OPENAI_API_KEY'}"
)

case ${client} in
codex-http)
  run_codex "${codex_provider[@]}"
  ;;
codex-compaction)
  run_codex "${codex_provider[@]}" 'model_auto_compact_token_limit = 100'
  ;;
codex-websocket)
  run_codex 'model = "shop-a"' "openai_base_url = '${OPENAI_BASE_URL}'"
  ;;
codex-default-model)
  run_codex "openai_base_url = '${OPENAI_BASE_URL}'"
  ;;
gemini)
  print_gemini_settings gemini-api-key >~/.gemini/settings.json
  export GOOGLE_GEMINI_BASE_URL=${OPENAI_BASE_URL%/v1} GEMINI_API_KEY=unused GEMINI_CLI_TRUST_WORKSPACE=true
  exec gemini --yolo --prompt "${question}"
  ;;
opencode)
  cat >opencode.json <<END
{
  "provider": {
    "sidenote": {
      "npm": "@ai-sdk/openai-compatible",
      "options": {"baseURL": "${OPENAI_BASE_URL}"},
      "models": {"shop-a": {}}
    }
  },
  "autoupdate": false,
  "share": "disabled"
}
END
  export OPENCODE_DISABLE_MODELS_FETCH=true npm_config_offline=true
  exec opencode run --pure --model sidenote/shop-a "${question}" --file catalog.txt
  ;;
qwen)
  print_gemini_settings openai >~/.qwen/settings.json
  exec qwen --yolo --model shop-a "${question}"
  ;;
*)
  echo "live_clients.sh: unknown client ${client}" >&2
  exit 2
  ;;
esac
