// Copyright 2026 The Sidenote Authors
// SPDX-License-Identifier: Apache-2.0

// Asks hyparquet about a folder with Parquet files: read.mjs hyparquet FOLDER FILTER...
// It prints the correlation ids of each answer on a line.

import { asyncBufferFromFile, parquetQuery } from 'hyparquet'
import { compressors } from 'hyparquet-compressors'
import { readdirSync } from 'node:fs'

const [, folder, ...filters] = process.argv.slice(2)
const files = readdirSync(folder, { recursive: true }).filter((name) => name.endsWith('.parquet'))

for (const filter of filters) {
  const ids = []
  for (const name of files) {
    const file = await asyncBufferFromFile(`${folder}/${name}`)
    try {
      const rows = await parquetQuery({ file, compressors, filter: eval(`(${filter})`), useOffsetIndex: true })
      ids.push(...rows.map((row) => row.correlation_id))
    } catch (error) {
      // A file may be older than a column.
      if (!error.message.includes('columns not found')) throw error
    }
  }
  console.log(ids.sort().join(' '))
}
