# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""A classifier for scikit-learn's breast cancer data set: 0 is malignant, and 1 is benign.

Run this file to write the training set to train.parquet.
"""

from sklearn import datasets, impute, linear_model, model_selection, pipeline, preprocessing

_features, _labels = datasets.load_breast_cancer(return_X_y=True, as_frame=True)
# The first ten columns are the means of ten measurements, from "mean radius" to "mean fractal dimension".
_features = _features.iloc[:, :10].rename(columns=lambda name: name.removeprefix("mean ").replace(" ", "_"))

train_features, test_features, train_labels, test_labels = model_selection.train_test_split(
    _features, _labels, test_size=0.5, stratify=_labels, random_state=0
)


def train():
    """Returns the fitted model. Like many, it fills in missing values instead of failing."""
    model = pipeline.make_pipeline(
        impute.SimpleImputer(), preprocessing.StandardScaler(), linear_model.LogisticRegression()
    )
    return model.fit(train_features.to_numpy(), train_labels)


if __name__ == "__main__":
    train_features.to_parquet("train.parquet", index=False)
