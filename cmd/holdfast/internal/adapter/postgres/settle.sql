-- Runs after each promotion, also on data that an earlier release has made.

GRANT CONNECT ON DATABASE postgres TO replicas; -- an administrator may revoke it from PUBLIC

-- POSTGRES_PASSWORD has had these values. Each is set only once.
CREATE TABLE IF NOT EXISTS holdfast.password (digest text NOT NULL, token numeric NOT NULL);

-- pg_dump leaves out what belongs to a built-in extension. So clients need no right to these objects,
-- and no dump brings a token into another tenant.
DO $$
DECLARE
    object record;
BEGIN
    FOR object IN
        SELECT * FROM (VALUES
            ('SCHEMA holdfast', 'pg_namespace'::regclass, 'holdfast'::regnamespace::oid),
            ('TABLE holdfast.token', 'pg_class'::regclass, 'holdfast.token'::regclass::oid),
            ('TABLE holdfast.password', 'pg_class'::regclass, 'holdfast.password'::regclass::oid)
        ) AS o (name, class, id)
        WHERE NOT EXISTS (SELECT FROM pg_depend WHERE classid = class AND objid = id AND deptype = 'e')
    LOOP
        EXECUTE 'ALTER EXTENSION plpgsql ADD ' || object.name;
    END LOOP;
END $$;
