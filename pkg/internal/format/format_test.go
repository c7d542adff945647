/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package format_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

func TestForms(t *testing.T) {
	for _, test := range []struct{ got, want string }{
		{format.Count(0), "0"},
		{format.Count(999), "999"},
		{format.Count(1000), "1,000"},
		{format.Part(5, 1000), "5 of 1,000"},
		{format.Money(12345.678, "USD"), "12,345.68 USD"},
		{format.Mean(-123.456), "-123.46"},
		{format.Mean(-0.5), "-0.50"},
		{format.Mean(999.999), "1,000.00"},
		{format.MoneyColumn([]float64{0, 0.0251, 0.000465}, "EUR")(0.0251), "0.025100 EUR"},
		{format.MoneyColumn([]float64{0, 1200}, "")(0), "0.00"},
		{format.Count(10_000), "10,000"},
		{format.Count(int64(123_456_789)), "123,456,789"},
		{format.Count(2.6), "3"},
		{format.Milliseconds(999), "999 ms"},
		{format.Milliseconds(3700), "3.7 s"},
		{format.Milliseconds(150_000), "2.5 min"},
		{format.Milliseconds(43_200_000), "12.0 h"},
		{format.Bytes(1), "1 byte"},
		{format.Bytes(512), "512 bytes"},
		{format.Bytes(1500), "1.5 kB"},
		{format.Bytes(20_000_000), "20.0 MB"},
		{format.Money(0, "USD"), "0.00 USD"},
		{format.Money(0.125, ""), "0.13"},
		{format.Money(0.005, "EUR"), "0.00500 EUR"},
		{format.Mean(-0.0123456), "-0.0123"},
		{format.Percent(0), "0 %"},
		{format.Percent(0.00001), "under 0.01 %"},
		{format.Percent(0.0042), "0.42 %"},
		{format.Percent(0.04), "4 %"},
		{format.Percent(0.0999), "10 %"},
		{format.Percent(0.424), "42 %"},
		{format.Percent(0.999), "over 99 %"},
		{format.Percent(1), "100 %"},
		{format.Percent(25), "2500 %"},
	} {
		if test.got != test.want {
			t.Errorf("got %q, want %q", test.got, test.want)
		}
	}
}
