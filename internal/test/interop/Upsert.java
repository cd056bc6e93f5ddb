// Looks up the row with the STRING key KEY in a table with a primary key, and prints its value of the STRING column
// COLUMN. Then it writes the row back with VALUE in that column, and NUMBER in the BIGINT column OTHER. It prints
// nothing if there is no such row.
//   java --add-opens=java.base/java.nio=ALL-UNNAMED -cp 'DIR/*' Upsert.java HOST:PORT DB.TABLE KEY COLUMN VALUE [OTHER NUMBER]

import org.apache.fluss.client.Connection;
import org.apache.fluss.client.ConnectionFactory;
import org.apache.fluss.client.table.Table;
import org.apache.fluss.client.table.writer.UpsertWriter;
import org.apache.fluss.config.Configuration;
import org.apache.fluss.metadata.TablePath;
import org.apache.fluss.row.BinaryString;
import org.apache.fluss.row.GenericRow;
import org.apache.fluss.row.InternalRow;
import org.apache.fluss.types.RowType;

void main(String[] args) throws Exception {
  String[] name = args[1].split("\\.", 2);
  Configuration conf = new Configuration();
  conf.setString("bootstrap.servers", args[0]);
  try (Connection connection = ConnectionFactory.createConnection(conf);
      Table table = connection.getTable(TablePath.of(name[0], name[1]))) {
    InternalRow row =
        table.newLookup().createLookuper()
            .lookup(GenericRow.of(BinaryString.fromString(args[2])))
            .get(30, TimeUnit.SECONDS).getSingletonRow();
    if (row == null) return;
    RowType type = table.getTableInfo().getRowType();
    int column = type.getFieldIndex(args[3]);
    IO.println(row.getString(column));
    GenericRow changed = new GenericRow(type.getFieldCount());
    for (int i = 0; i < type.getFieldCount(); i++)
      changed.setField(i, InternalRow.createFieldGetter(type.getTypeAt(i), i).getFieldOrNull(row));
    changed.setField(column, BinaryString.fromString(args[4]));
    if (args.length > 5) changed.setField(type.getFieldIndex(args[5]), Long.parseLong(args[6]));
    UpsertWriter writer = table.newUpsert().createWriter();
    writer.upsert(changed).get(30, TimeUnit.SECONDS);
  }
}
