# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Downloads a model, and writes it in the format of llama.cpp: llama_model.py NAME FILE PRECISION...
# FILE is followed by each precision. llama.cpp's own script does the same, but needs PyTorch.

import json
import sys
from pathlib import Path

import gguf
import numpy
from gguf.utility import SafetensorsLocal
from huggingface_hub import hf_hub_download

name, file, *precisions = sys.argv[1:]
config, tokenizer, weights = [Path(hf_hub_download(name, part)) for part in ("config.json", "tokenizer.json", "model.safetensors")]
config, tokenizer = json.loads(config.read_text()), json.loads(tokenizer.read_text())
is_bert = config["model_type"] == "bert"
ranks = config["architectures"] == ["BertForSequenceClassification"]


def write_bert(writer, tokens, special):
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_layer_norm_eps(config["layer_norm_eps"])
    writer.add_causal_attention(False)
    writer.add_pooling_type(gguf.PoolingType.RANK if ranks else gguf.PoolingType.MEAN)
    writer.add_token_type_count(config["type_vocab_size"])
    writer.add_tokenizer_model("bert")
    writer.add_bos_token_id(special["[CLS]"])
    writer.add_sep_token_id(special["[SEP]"])
    writer.add_pad_token_id(special["[PAD]"])
    writer.add_unk_token_id(special["[UNK]"])
    writer.add_token_list([token if token in special else token[2:] if token.startswith("##") else "▁" + token for token in tokens])


def write_gpt2(writer, tokens):
    writer.add_context_length(config["n_ctx"])
    writer.add_embedding_length(config["n_embd"])
    writer.add_feed_forward_length(4 * config["n_embd"])
    writer.add_block_count(config["n_layer"])
    writer.add_head_count(config["n_head"])
    writer.add_layer_norm_eps(config["layer_norm_epsilon"])
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("gpt-2")
    writer.add_bos_token_id(config["bos_token_id"])
    writer.add_eos_token_id(config["eos_token_id"])
    writer.add_token_merges([merge if isinstance(merge, str) else " ".join(merge) for merge in tokenizer["model"]["merges"]])
    writer.add_token_list(tokens)


def write_tensors(writer, precision):
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.BERT if is_bert else gguf.MODEL_ARCH.GPT2, 100)
    with SafetensorsLocal(weights) as tensors:
        for key, tensor in tensors.items():
            key = key.removeprefix("bert.").replace("classifier.", "classifier.out_proj.").replace("pooler.dense.", "classifier.dense.")
            if key.endswith(("position_ids", ".attn.bias", ".masked_bias")) or "classifier" in key and not ranks:
                continue
            values = tensor.mmap_bytes().view(numpy.float32).reshape(tensor.shape)
            if ".c_" in key and values.ndim == 2:
                values = values.T.copy()
            is_matrix = values.ndim == 2 and "position" not in key and "token_type" not in key
            kind = gguf.GGMLQuantizationType[precision if is_matrix else "F32"]
            writer.add_tensor(names.get_name(key, (".weight", ".bias")), gguf.quantize(values, kind), raw_dtype=kind)


for precision in precisions:
    writer = gguf.GGUFWriter(file + precision, config["model_type"])
    tokens = sorted(tokenizer["model"]["vocab"], key=tokenizer["model"]["vocab"].get)
    special = {token["content"]: token["id"] for token in tokenizer["added_tokens"]}
    write_bert(writer, tokens, special) if is_bert else write_gpt2(writer, tokens)
    writer.add_token_types([gguf.TokenType.CONTROL if token in special else gguf.TokenType.NORMAL for token in tokens])
    write_tensors(writer, precision)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()
