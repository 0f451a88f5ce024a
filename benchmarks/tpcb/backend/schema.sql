-- pgbench's tables, with a key for the history. Its transaction is a function, which needs only one round trip.
-- psql sets the numbers of accounts, tellers and branches.

create table accounts (id integer primary key, bid integer not null, balance integer not null, filler char(84) not null);
create table tellers (like accounts including all);
create table branches (like accounts including all);
create table history (
  id integer generated always as identity (minvalue 0) primary key,
  tid integer not null,
  bid integer not null,
  aid integer not null,
  delta integer not null,
  mtime timestamptz not null
);

insert into accounts select id, 0, 0, '' from generate_series(0, :accounts - 1) as id;
insert into tellers select id, id * :branches / :tellers, 0, '' from generate_series(0, :tellers - 1) as id;
insert into branches select id, id, 0, '' from generate_series(0, :branches - 1) as id;
vacuum analyze;

create function transact(account integer, teller integer, branch integer, amount integer) returns integer as $$
declare
  result integer;
begin
  update accounts set balance = balance + amount where id = account returning balance into strict result;
  update tellers set balance = balance + amount where id = teller;
  update branches set balance = balance + amount where id = branch;
  insert into history (tid, bid, aid, delta, mtime) values (teller, branch, account, amount, now());
  return result;
end
$$ language plpgsql;
