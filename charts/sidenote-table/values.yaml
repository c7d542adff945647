# Where the files are if there is no catalog: on the volume, or in a bucket such as s3://my-bucket?region=eu-central-1.
bucket: ""

# An Apache Iceberg REST catalog, which gets a table for each team: https://catalog.example.com/api?warehouse=company
catalog: ""

# A Secret whose entries are variables of the table, such as ICEBERG_CREDENTIAL or AWS_ACCESS_KEY_ID.
secret: ""

# An attribute whose values are the teams, such as team. Without one, each namespace is a team.
teamBy: ""

# How many tables share the work, 16 at most. Several of them need a catalog, which makes them one.
tables: 1

# After which time a day is deleted, such as 30d.
retention: ""

# The namespaces whose events are kept, such as [team-a, team-b]. Without any, that of the table.
namespaces: []

# The Broker there whose events are kept.
broker: default

# The size of each volume. It has what isn't in the bucket or the catalog yet, or else everything.
storage: 10Gi

# More arguments, as sidenote table --help shows them.
args: []

# More containers of the pods, such as a proxy before the page of teams.
containers: []

# Requests and limits of each table. What is not here stays as it is.
resources: {}
