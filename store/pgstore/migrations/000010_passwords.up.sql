-- +goose Up
-- An invalid argument of enqueue is often a whole URL or connection string, and errors are logged.
-- So each error quotes an argument only up to the first place where a password could be: after
-- ://, after =, or after a colon that an @ follows. The name of a header or a query parameter may
-- be a whole line such as "Authorization: Bearer ...", and is cut at any colon.
--
-- Only the arguments of RAISE change. The functions keep their owner, grants and settings, and no
-- table of events or jobs is locked.
-- +goose StatementBegin
DO $plpgsql$
DECLARE
  changed regprocedure;
  definition text;
BEGIN
  FOREACH changed IN ARRAY ARRAY[
    $name$intentlog.enqueue_request(text, text, text, text, bytea)$name$,
    $name$intentlog.check_and_enqueue(text, text, text, text, text, text, jsonb, timestamptz)$name$]::regprocedure[] LOOP
    definition := pg_catalog.pg_get_functiondef(changed::oid);
    definition := pg_catalog.regexp_replace(definition, $re$left\((job|action|target|method|plain_path), $re$::text,
      $new$left(regexp_replace(\1, '(://|=).*|(:).*@.*', E'\\\\1\\\\2...'), $new$::text, 'g'::text);
    definition := pg_catalog.replace(definition, 'left(name, '::text, $new$left(regexp_replace(name, '([:=]).*', E'\\1...'), $new$::text);
    EXECUTE definition;
  END LOOP;
END
$plpgsql$;
-- +goose StatementEnd

UPDATE intentlog.log SET version = 10;
