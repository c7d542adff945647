# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Downloads a BERT or GPT-2 model from Hugging Face and converts it to llama.cpp's GGUF format.

Usage: convert_to_gguf.py REPO_ID OUTPUT_PREFIX QUANTIZATION...

Each quantization, such as F16 or Q4_0, is written to OUTPUT_PREFIX followed by its name. llama.cpp has its own
conversion script, but that requires PyTorch.
"""

import json
import sys
from pathlib import Path

import gguf
import numpy
from gguf.utility import SafetensorsLocal
from huggingface_hub import hf_hub_download

# An upper bound on the number of layers, for generating the tensor name map.
MAX_LAYERS = 100

repo_id, output_prefix, *quantizations = sys.argv[1:]


def download(filename):
    return Path(hf_hub_download(repo_id, filename))


config = json.loads(download("config.json").read_text())
tokenizer = json.loads(download("tokenizer.json").read_text())
weights_path = download("model.safetensors")

is_bert = config["model_type"] == "bert"
is_reranker = config["architectures"] == ["BertForSequenceClassification"]

vocabulary = tokenizer["model"]["vocab"]
tokens = sorted(vocabulary, key=vocabulary.get)
special_token_ids = {token["content"]: token["id"] for token in tokenizer["added_tokens"]}


def convert_wordpiece_token(token):
    """WordPiece marks the continuation of a word with "##", whereas llama.cpp marks the start of a word with "▁"."""
    if token in special_token_ids:
        return token
    if token.startswith("##"):
        return token[2:]
    return "▁" + token


def add_bert_metadata(writer):
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_layer_norm_eps(config["layer_norm_eps"])
    writer.add_causal_attention(False)
    writer.add_pooling_type(gguf.PoolingType.RANK if is_reranker else gguf.PoolingType.MEAN)

    writer.add_token_type_count(config["type_vocab_size"])
    writer.add_tokenizer_model("bert")
    writer.add_bos_token_id(special_token_ids["[CLS]"])
    writer.add_sep_token_id(special_token_ids["[SEP]"])
    writer.add_pad_token_id(special_token_ids["[PAD]"])
    writer.add_unk_token_id(special_token_ids["[UNK]"])
    writer.add_token_list([convert_wordpiece_token(token) for token in tokens])


def add_gpt2_metadata(writer):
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
    merges = tokenizer["model"]["merges"]
    writer.add_token_merges([merge if isinstance(merge, str) else " ".join(merge) for merge in merges])
    writer.add_token_list(tokens)


def normalize_tensor_name(name):
    """Returns the name under which gguf's tensor name map knows a Hugging Face tensor."""
    name = name.removeprefix("bert.")
    name = name.replace("classifier.", "classifier.out_proj.")
    return name.replace("pooler.dense.", "classifier.dense.")


def is_unused_tensor(name):
    is_buffer = name.endswith(("position_ids", ".attn.bias", ".masked_bias"))
    return is_buffer or ("classifier" in name and not is_reranker)


def add_tensors(writer, quantization):
    architecture = gguf.MODEL_ARCH.BERT if is_bert else gguf.MODEL_ARCH.GPT2
    name_map = gguf.get_tensor_name_map(architecture, MAX_LAYERS)

    with SafetensorsLocal(weights_path) as tensors:
        for source_name, tensor in tensors.items():
            name = normalize_tensor_name(source_name)
            if is_unused_tensor(name):
                continue

            values = tensor.mmap_bytes().view(numpy.float32).reshape(tensor.shape)
            # GPT-2 stores the weights of its Conv1D layers (c_attn, c_proj, c_fc) transposed.
            if ".c_" in name and values.ndim == 2:
                values = values.T.copy()

            is_quantizable = values.ndim == 2 and "position" not in name and "token_type" not in name
            dtype = gguf.GGMLQuantizationType[quantization if is_quantizable else "F32"]
            gguf_name = name_map.get_name(name, (".weight", ".bias"))
            writer.add_tensor(gguf_name, gguf.quantize(values, dtype), raw_dtype=dtype)


def write_model(quantization):
    writer = gguf.GGUFWriter(output_prefix + quantization, config["model_type"])
    if is_bert:
        add_bert_metadata(writer)
    else:
        add_gpt2_metadata(writer)
    writer.add_token_types(
        [gguf.TokenType.CONTROL if token in special_token_ids else gguf.TokenType.NORMAL for token in tokens]
    )
    add_tensors(writer, quantization)

    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


for quantization in quantizations:
    write_model(quantization)
