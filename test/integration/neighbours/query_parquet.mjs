// Copyright 2026 The Sidenote Authors
// SPDX-License-Identifier: Apache-2.0

// Queries the Parquet files of an inference table with hyparquet.
//
// Usage: query_parquet.mjs ENGINE TABLE_DIR FILTER...
//
// ENGINE is ignored: it only gives this script the same arguments as query_parquet.py. Each FILTER is a JavaScript
// expression. For each one, the script prints the sorted correlation IDs of the matching rows on one line.

import { asyncBufferFromFile, parquetQuery } from 'hyparquet'
import { compressors } from 'hyparquet-compressors'
import { readdirSync } from 'node:fs'

const [, tableDir, ...filterExpressions] = process.argv.slice(2)
const requestsDir = `${tableDir}/requests`
const fileNames = readdirSync(requestsDir, { recursive: true }).filter((name) => name.endsWith('.parquet'))

async function queryFile(fileName, filter) {
  const file = await asyncBufferFromFile(`${requestsDir}/${fileName}`)
  try {
    return await parquetQuery({ file, compressors, filter, useOffsetIndex: true })
  } catch (error) {
    // A file with an older schema may lack a column of the filter.
    if (error.message.includes('columns not found')) {
      return []
    }
    throw error
  }
}

for (const expression of filterExpressions) {
  const correlationIds = []
  for (const fileName of fileNames) {
    const rows = await queryFile(fileName, eval(`(${expression})`))
    correlationIds.push(...rows.map((row) => row.correlation_id))
  }
  console.log(correlationIds.sort().join(' '))
}
