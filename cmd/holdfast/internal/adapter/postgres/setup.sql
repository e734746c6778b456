-- Runs once, after initdb. Each statement ends with an empty line.
CREATE SCHEMA holdfast;

CREATE TABLE holdfast.token AS SELECT 0::numeric AS token;

CREATE ROLE app LOGIN;

GRANT CREATE ON SCHEMA public TO app;

-- Each replica gets a login in this role, which may do what pg_rewind needs.
CREATE ROLE replicas IN ROLE pg_checkpoint;

GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean),
    pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) TO replicas;
