/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"archive/zip"
	"bufio"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/klauspost/compress/flate"
	"github.com/xuri/excelize/v2"
)

// CutMark ends a text that is too long for a cell.
const CutMark = " [cut: too long for a cell]"

// ErrSheetFull means that a table has more rows or columns than Excel opens.
var ErrSheetFull = errors.New("a workbook holds at most 1,048,575 rows and 16,384 columns")

// Writer writes a workbook with one sheet, in constant memory and without a temporary file.
//
// The library makes the empty workbook, and Writer streams the rows into it. The library's own stream writer would
// spill to named files, which no erasure reaches after a kill, and would replace control characters.
type Writer struct {
	// CutTexts counts the texts that end with [CutMark].
	CutTexts int

	archive *zip.Writer
	// sheet keeps its first error.
	sheet *bufio.Writer
	// end is the XML that follows the rows.
	end                  []byte
	columnNames          []string
	rowCount             int
	textStyle, timeStyle string
}

const sheetPath = "xl/worksheets/sheet1.xml"

// NewWriter starts a workbook with a frozen header. The output is no valid file until Close has succeeded.
func NewWriter(out io.Writer, header []string) (*Writer, error) {
	if len(header) > excelize.MaxColumns {
		return nil, ErrSheetFull
	}
	w := &Writer{archive: zip.NewWriter(out)}
	w.archive.RegisterCompressor(zip.Deflate, func(out io.Writer) (io.WriteCloser, error) {
		return flate.NewWriter(out, flate.DefaultCompression)
	})
	cells := make([]any, len(header))
	for i, name := range header {
		columnName, _ := excelize.ColumnNumberToName(i + 1) // The number is in range.
		w.columnNames, cells[i] = append(w.columnNames, columnName), name
	}
	empty, err := w.makeEmptyWorkbook()
	if err != nil {
		return nil, err
	}
	for _, part := range empty.File {
		if part.Name != sheetPath {
			if err := w.archive.Copy(part); err != nil {
				return nil, err
			}
		}
	}
	emptySheet, err := fs.ReadFile(empty, sheetPath)
	if err != nil {
		return nil, err
	}
	split := bytes.Index(emptySheet, []byte("</sheetData>"))
	if split < 0 {
		return nil, errors.New("the empty workbook has no place for rows")
	}
	part, err := w.archive.Create(sheetPath)
	if err != nil {
		return nil, err
	}
	w.sheet, w.end = bufio.NewWriterSize(part, 64<<10), emptySheet[split:]
	w.print(string(emptySheet[:split]))
	return w, w.Write(cells)
}

func (w *Writer) makeEmptyWorkbook() (*zip.Reader, error) {
	const sheet, textFormatID, widthOfATime = "Sheet1", 49, 23
	book := excelize.NewFile()
	defer book.Close()
	// With the text format, a cell stays a text when it is edited.
	textStyle, textErr := book.NewStyle(&excelize.Style{NumFmt: textFormatID})
	timeStyle, timeErr := book.NewStyle(&excelize.Style{CustomNumFmt: new("yyyy-mm-dd hh:mm:ss.000")})
	w.textStyle, w.timeStyle = strconv.Itoa(textStyle), strconv.Itoa(timeStyle)
	if err := errors.Join(textErr, timeErr,
		book.SetPanes(sheet, &excelize.Panes{Freeze: true, YSplit: 1, TopLeftCell: "A2", ActivePane: "bottomLeft"}),
		book.SetColWidth(sheet, "A", w.columnNames[len(w.columnNames)-1], widthOfATime),
		book.SetSheetDimension(sheet, ""), // Some readers would trust the dimension of the empty sheet.
	); err != nil {
		return nil, err
	}
	packed, err := book.WriteToBuffer()
	if err != nil {
		return nil, err
	}
	return zip.NewReader(bytes.NewReader(packed.Bytes()), int64(packed.Len()))
}

// Write adds a row, with a cell for each column. A cell is a string, a float64, a bool, a [time.Time], or nil.
func (w *Writer) Write(cells []any) error {
	if w.rowCount == excelize.TotalRows {
		return ErrSheetFull
	}
	w.rowCount++
	row := strconv.Itoa(w.rowCount)
	w.print(`<row r="`, row, `">`)
	for i, cell := range cells {
		if cell == nil || cell == "" {
			continue
		}
		w.print(`<c r="`, w.columnNames[i], row)
		switch value := cell.(type) {
		case string:
			w.print(`" s="`, w.textStyle, `" t="inlineStr"><is><t xml:space="preserve">`)
			_ = xml.EscapeText(w.sheet, []byte(escape(w.fit(value))))
			w.print(`</t></is></c>`)
		case float64:
			w.print(`"><v>`, strconv.FormatFloat(value, 'f', -1, 64), `</v></c>`)
		case bool:
			digit := "0"
			if value {
				digit = "1"
			}
			w.print(`" t="b"><v>`, digit, `</v></c>`)
		case time.Time:
			const daysBeforeUnixEpoch, millisecondsPerDay = 25569, 86_400_000
			days := daysBeforeUnixEpoch + float64(value.UnixMilli())/millisecondsPerDay
			w.print(`" s="`, w.timeStyle, `"><v>`, strconv.FormatFloat(days, 'f', -1, 64), `</v></c>`)
		default:
			return fmt.Errorf("a cell cannot hold a %T", cell)
		}
	}
	_, err := w.sheet.WriteString(`</row>`)
	return err
}

func (w *Writer) print(texts ...string) {
	for _, text := range texts {
		_, _ = w.sheet.WriteString(text)
	}
}

// fit cuts a text to Excel's limit, which counts the code units of UTF-16.
func (w *Writer) fit(text string) string {
	if len(text) <= excelize.TotalCellChars {
		return text
	}
	var units, end int
	for i, char := range text {
		if units <= excelize.TotalCellChars-len(CutMark) {
			end = i
		}
		if units += utf16.RuneLen(char); units > excelize.TotalCellChars {
			w.CutTexts++
			return text[:end] + CutMark
		}
	}
	return text
}

// escapeLike matches what a reader would take for an escape. LibreOffice accepts fewer than four digits.
var escapeLike = regexp.MustCompile(`^_x[[:xdigit:]]{1,4}[_\x00-\x08\x0b\x0c\x0e-\x1f\x{fffe}\x{ffff}]`)

// escape writes the characters that XML lacks as _xHHHH_, which is the type ST_Xstring of ECMA-376.
func escape(text string) string {
	var escaped strings.Builder
	done := 0
	for i, char := range text {
		isIllegal := (char < ' ' && char != '\t' && char != '\n' && char != '\r') || char == 0xfffe || char == 0xffff
		if isIllegal || (char == '_' && escapeLike.MatchString(text[i:min(i+len("_x0000\uffff"), len(text))])) {
			fmt.Fprintf(&escaped, "%s_x%04X_", text[done:i], char)
			done = i + len(string(char))
		}
	}
	return escaped.String() + text[done:]
}

// Close completes the workbook. It does not close the output.
func (w *Writer) Close() error {
	w.print(string(w.end))
	if err := w.sheet.Flush(); err != nil {
		return err
	}
	return w.archive.Close()
}
