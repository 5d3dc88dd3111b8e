// A Spark job that needs a shuffle between its executors.
import java.util.*;
import java.util.stream.*;
import org.apache.spark.SparkConf;
import org.apache.spark.api.java.JavaSparkContext;
import scala.Tuple2;

public class Sum {
  public static void main(String[] args) {
    try (JavaSparkContext spark = new JavaSparkContext(new SparkConf())) {
      var numbers = spark.parallelize(IntStream.rangeClosed(1, 1000).boxed().collect(Collectors.toList()), 8);
      var sums = numbers.mapToPair(n -> new Tuple2<>(n % 2 == 0 ? "even" : "odd", n)).reduceByKey(Integer::sum);
      System.out.println("sums: " + new TreeMap<>(sums.collectAsMap()));
    }
  }
}
