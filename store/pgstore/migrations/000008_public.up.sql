-- +goose Up
-- A restore with --no-acl gives PUBLIC its default right to call enqueue, which runs with the
-- rights of its owner. Until that is revoked, both overloads refuse a caller who can't append.
--
-- current_user is the owner here, so the caller is the role of SET ROLE, or else the session's
-- user. The check isn't a function of its own, which would need the same owner as these.

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION intentlog.enqueue(job text, action text, target text, method text, path text, body text DEFAULT '', headers jsonb DEFAULT '{}',
  expires timestamptz DEFAULT NULL)
RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $plpgsql$
BEGIN
  IF has_function_privilege('public', $name$intentlog.enqueue(text, text, text, text, text, text, jsonb, timestamptz)$name$::regprocedure, 'EXECUTE')
    AND NOT has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), $name$intentlog.job_events$name$::regclass, 'INSERT') THEN
    RAISE 'permission denied for function enqueue: every role may call it, as after a restore with --no-acl, so it accepts only roles that can append to the log; run intentctl migrate as its owner, and then grant it again to the roles that need it'
      USING ERRCODE = 'insufficient_privilege';
  END IF;
  RETURN intentlog.check_and_enqueue($1 COLLATE "C", $2, $3, $4, $5, $6, $7, $8);
END
$plpgsql$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION intentlog.enqueue(job text, action text, target text, method text, path text, body jsonb, headers jsonb DEFAULT '{}',
  expires timestamptz DEFAULT NULL)
RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $plpgsql$
BEGIN
  IF has_function_privilege('public', $name$intentlog.enqueue(text, text, text, text, text, jsonb, jsonb, timestamptz)$name$::regprocedure, 'EXECUTE')
    AND NOT has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), $name$intentlog.job_events$name$::regclass, 'INSERT') THEN
    RAISE 'permission denied for function enqueue: every role may call it, as after a restore with --no-acl, so it accepts only roles that can append to the log; run intentctl migrate as its owner, and then grant it again to the roles that need it'
      USING ERRCODE = 'insufficient_privilege';
  END IF;
  RETURN intentlog.check_and_enqueue($1 COLLATE "C", $2, $3, $4, $5, $6::text, $7, $8);
END
$plpgsql$;
-- +goose StatementEnd

UPDATE intentlog.log SET version = 8;
